"""Usage and limits of quotas as metrics."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta

import pytest

from admission.quota.model.charge_targets import usage_name
from admission.quota.model.view_cache import ViewCache
from apis.garden.storage_keys import object_key
from apis.meta.storage.record import Record, encode_body
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.quotaserver.metrics.quotas import quota_metrics
from quotaapi.quotaserver.prediction.sources import Survey
from tests.helpers.fakes.clock import NOW
from tests.helpers.objects.builders import a_binding, a_quota, a_request, an_object


class Cached:
    """A Reader of which only `cached` is used, and whose indexes are empty. `records`: by key."""

    def __init__(self, *objects: Object) -> None:
        self.records: dict[str, Record] = {}
        self._revision = 0
        for obj in objects:
            self.write(obj)

    def write(self, obj: Object) -> None:
        self._revision += 1
        plural = f"{obj['kind'].lower()}s"
        metadata = obj["metadata"]
        key = object_key(plural, metadata["namespace"], metadata["name"])
        self.records[key] = Record(key, self._revision, 0, encode_body(obj))

    def cached(self, prefix: str, *, not_older_than: int = 0) -> Sequence[Record]:
        return [r for key, r in sorted(self.records.items()) if key.startswith(prefix)]

    def by_index(self, _resource: str, _index: str, _value: str) -> Sequence[Record]:
        return ()


def quota(name: str, **status: Mapping[str, str]) -> Object:
    return {**a_quota(name=name), "status": status}


def per_namespace_quota(name: str) -> Object:
    return a_quota(name=name, scope="project")


def usage(namespace: str, of: str, scope: str = "project") -> Object:
    reference = {"namespace": "garden-trial", "name": of}
    status = {"used": {"cpu": "1500m"}, "hard": {"cpu": "20"}}
    made = an_object(
        "QuotaUsage",
        name=usage_name("garden-trial", of),
        namespace=namespace,
        spec={"quotaRef": reference, "scope": scope},
    )
    return {**made, "status": status}


def scrape(cached: Cached, max_series: int = 10) -> dict[tuple[str, ...], float]:
    """Returns the values by metric name and label values."""
    families = quota_metrics(cached, ViewCache(), max_series, lambda: NOW, Survey())  # type: ignore[arg-type]
    return {(s.name, *s.labels.values()): s.value for family in families for s in family.samples}


def named(found: Iterable[tuple[str, ...]], name: str) -> list[tuple[str, ...]]:
    return [series[1:] for series in found if series[0] == name]


def test_amounts_are_numbers_in_the_unit_of_the_metric() -> None:
    cached = Cached(quota("total", used={"cpu": "1500m"}, hard={"cpu": "20", "memory": "1Ki"}))

    found = scrape(cached)

    labels = "garden-trial", "total", ""
    assert found["quotaapi_quota_used", *labels, "cpu"] == 1.5
    assert found["quotaapi_quota_hard", *labels, "memory"] == 1024
    assert found["quotaapi_quota_warn_ratio", "garden-trial", "total"] == 0.8


def child(name: str, namespace: str = "garden-trial", scope: str = "project") -> Object:
    return a_quota(name=name, namespace=namespace, scope=scope, selects={}, parent="platform/company")


@pytest.mark.parametrize("scope", ["project", "shared"])
def test_a_department_cannot_displace_the_series_of_another(scope: str) -> None:
    status = {"status": {"hard": {"cpu": "20"}}}
    crowd = [child(f"child-{number}", "a-department", scope) | status for number in range(100)]

    found = scrape(Cached(*crowd, child("team"), usage("blue", "team")), max_series=10)

    assert found["quotaapi_quota_used", "garden-trial", "team", "blue", "cpu"] == 1.5
    assert len(named(found, "quotaapi_quota_hard")) <= 6


@pytest.mark.parametrize(("most", "reported"), [(0, {"top"}), (5, {"top", "small"}), (6, {"top", "small", "large"})])
def test_the_largest_child_quotas_are_left_out_first(most: int, reported: set[str]) -> None:
    cached = Cached(
        per_namespace_quota("top"),
        child("large"),
        child("small"),
        *(usage("blue", name) for name in ("top", "large", "small")),
        usage("red", "large"),
        usage("red", "total", scope="secret"),
    )

    found = scrape(cached, most)

    assert {name for _, name, *_ in named(found, "quotaapi_quota_used")} == reported
    assert found.get(("quotaapi_quotas_left_out", "garden-trial"), 0) == 3 - len(reported)


def test_namespaces_are_reported_for_a_quota_with_the_longest_name() -> None:
    name = "q" * 253

    found = scrape(Cached(per_namespace_quota(name), usage("garden-blue", name)))

    assert found["quotaapi_quota_used", "garden-trial", name, "garden-blue", "cpu"] == 1.5


@pytest.mark.parametrize(
    ("bound", "omitting"),
    [
        ("total total", 0),
        ("share share", 0),
        ("total total share", 1),
        ("total share share", 2),
        ("total total other", 1),
        ("total total other other", 0),
    ],
)
def test_bindings_that_omit_the_quota_of_their_account_are_counted(bound, omitting) -> None:
    bindings = [a_binding(name=f"b{n}", quotas=[name]) for n, name in enumerate(bound.split())]
    elsewhere = a_binding(name="elsewhere", secret="another")
    cached = Cached(quota("total"), quota("other"), per_namespace_quota("share"), elsewhere, *bindings)

    found = scrape(cached)

    name = "quotaapi_quota_omitting_bindings"
    assert named(found, name) == [("garden-trial", "total")] * bool(omitting)
    assert found.get((name, "garden-trial", "total"), 0) == omitting


def test_quotas_report_whether_they_are_ready_and_enforced() -> None:
    def selecting(name: str, ready: str, enforced: str) -> Object:
        made = a_quota(name=name, scope="shared")
        made["spec"]["namespaceSelector"] = {}
        conditions = [{"type": "Ready", "status": ready}, {"type": "Enforced", "status": enforced}]
        status = {"used": {"pods": "3"}, "conditions": conditions}
        return {**made, "status": status}

    states = ("applied", "True", "True"), ("new", "False", "Unknown"), ("free", "True", "False")
    misnamed = quota("misnamed") | {"status": {"conditions": [{"type": "Enforced", "status": "False"}]}}
    found = scrape(Cached(*(selecting(*state) for state in states), quota("bound"), misnamed))

    ready = {key[2]: found[key] for key in found if key[0] == "quotaapi_quota_ready"}
    enforced = {key[2]: found[key] for key in found if key[0] == "quotaapi_quota_enforced"}
    assert ready == {"applied": 1, "new": 0, "free": 1}
    assert enforced == {"applied": 1, "new": 0, "free": 0, "misnamed": 0}
    assert found["quotaapi_quota_used", "garden-trial", "applied", "", "pods"] == 3


def test_only_the_latest_decisions_of_the_last_hour_are_reported() -> None:

    def decided(phase: str, minutes: int) -> Object:
        status = {"phase": phase, "decisionTime": format_rfc3339(NOW - timedelta(minutes=minutes))}
        return a_request(name=f"request-{minutes}") | {"status": status}

    found = scrape(Cached(decided("Granted", 0), decided("Granted", 5), decided("Expired", 6), decided("Denied", 61)))

    name = "quotaapi_quota_request_decision_timestamp_seconds"
    assert {labels[-1]: found[name, *labels] for labels in named(found, name)} == {"Granted": NOW.timestamp()}
