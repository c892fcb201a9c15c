"""A QuotaRequest must ask for something, and gets a warning for a size that lacks its suffix."""

import pytest

from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST
from apis.meta.field_errors import ErrorType
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_request


@pytest.mark.parametrize("metrics", [{}, {"cpu": "0"}, {"cpu": "0", "memory": "0Gi"}])
def test_a_request_for_nothing_is_refused(metrics: dict[str, str]) -> None:
    request = a_request(metrics={"cpu": "1"})
    request["spec"]["metrics"] = metrics

    [fault] = QUOTA_REQUEST.rules(request, None)

    assert (fault.field, fault.type) == ("spec.metrics", ErrorType.REQUIRED)


def test_an_amount_of_0_is_valid_beside_something_else() -> None:
    for request in (a_request(metrics={"cpu": "0", "gpu": "1"}), a_request(metrics={"cpu": "0"}, days=1)):
        assert list(QUOTA_REQUEST.rules(request, None)) == []


def test_a_size_without_a_suffix_causes_a_warning_once() -> None:
    request = a_request(metrics={"requests.memory": "8"})

    [warning] = QUOTA_REQUEST.warnings(request, None)

    assert mentions(warning, "spec.metrics[requests.memory]", 8, "1Mi")
    assert QUOTA_REQUEST.warnings(request, request) == []
