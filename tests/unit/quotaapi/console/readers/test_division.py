"""The amounts in a tree of quotas."""

import pytest

from quotaapi.console.model.usage_values import parse_usage
from quotaapi.console.readers.division import trees_of
from tests.helpers.objects.builders import a_quota


@pytest.mark.parametrize(
    ("metric", "extra", "text"),
    [
        ("requests.memory", {}, "320Gi"),
        ("requests.memory", {"hardPerNamespace": str(160 * 2**30)}, "320Gi"),
        ("example.com/disk", {}, "320Gi"),
        ("example.com/disk", {"period": "Month"}, "320"),
        ("example.com/tokens", {}, "~343.6G"),
    ],
)
def test_sizes_are_shown_in_binary_units(metric: str, extra: dict[str, str], text: str) -> None:
    limits = [{"metric": metric, "hard": str(320 * 2**30), **extra}]
    report = {
        "observedTime": "2026-01-01T00:00:00Z",
        "groupBy": "quota",
        "units": {"example.com/disk": "Bytes", "example.com/tokens": "Plain"},
        "rows": [{"quota": a_quota(), "limits": limits}],
        "total": {},
    }

    (tree,) = trees_of(parse_usage(report))

    (limit,) = tree.root.limits
    assert limit.text(limit.limit.nanos) == text
