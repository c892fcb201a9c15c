"""What the web UI computes without the API."""

from datetime import UTC, datetime
from typing import cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.wire.quota import RawAppliedQuota, RawQuota
from apis.meta.types.quantity import canonical_quantity, nanos_of
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, path_of
from quotaapi.console.model.fullness import Fullness, of_quota
from quotaapi.console.text.display import relative_time
from quotaapi.console.web.models.consequences import consequences
from quotaapi.console.web.models.form_fields import metric_hints, quota_form, quota_spec
from quotaapi.console.web.models.paging import excerpt
from quotaapi.console.web.views.binding_forms import OwnedAccounts
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_quota

SHARE = cast("RawQuota", a_quota(scope="project", metrics={"cpu": "20"}, days=14))
AMOUNTS = st.from_regex(r"[0-9]{1,7}(\.[0-9])?(k|G|Mi|Gi)?", fullmatch=True).map(canonical_quantity)


def usage(namespace: str, used: int, hard: int = 20) -> RawAppliedQuota:
    status = {"used": {"cpu": str(used)}, "hard": {"cpu": str(hard)}}
    spec = cast("Object", SHARE["spec"]) | {"quotaRef": SHARE["metadata"]}
    return cast("RawAppliedQuota", {"metadata": {"namespace": namespace}, "spec": spec, "status": status})


@given(
    st.dictionaries(st.sampled_from(["cpus", "memory", "disk.rare", "pvc.standard"]), AMOUNTS),
    st.sampled_from([{}, {"machineTypes": []}, {"machineTypes": ["a", "b"], "warnAtPercent": 5}]),
)
def test_a_form_that_is_saved_untouched_changes_nothing(metrics, rules) -> None:
    saved = quota_spec(quota_form({"scope": "secret", "metrics": metrics, **rules}), {})

    assert {name: nanos_of(text) for name, text in saved.pop("metrics").items()} == {
        name: nanos_of(text) for name, text in metrics.items()
    }
    assert saved == {"scope": "secret", **rules}
    assert set(metrics) <= set(metric_hints(metrics, ["standard"]))


@given(st.integers(0, 300), st.sampled_from(["", "1", "x"]), st.text() | st.integers().map(str))
def test_the_pages_of_a_search_have_every_match_once(length, word, any_page) -> None:
    rows = range(length)
    some = excerpt(rows, {"q": word, "q-page": any_page}, "q", str)
    pages = [excerpt(rows, {"q": word, "q-page": str(n + 1)}, "q", str) for n in range(some.pages)]

    assert [row for page in pages for row in page.rows] == [row for row in rows if word in str(row)]
    assert some in pages


def test_a_search_takes_only_its_first_words() -> None:
    many = " ".join(map(str, range(100)))

    assert excerpt([many], {"q": f"0 absent {many}"}, "q", str).total == 0
    assert excerpt([many], {"q": f"{many} absent"}, "q", str).total == 1


def test_quotas_are_ordered_by_their_fullest_namespace() -> None:
    cards = [of_quota(SHARE, [usage("a", used), usage("b", 30, 100)]) for used in (2, 21, 16, 20)]

    assert [(card.level, card.limits[0].used) for card in sorted(cards, key=Fullness.urgency)] == [
        ("over", "21"),
        ("full", "20"),
        ("near", "16"),
        ("ok", "30"),
    ]


def test_a_preview_only_mentions_machine_types_if_the_quota_may_be_in_use() -> None:
    usages = [usage("exact", 10), usage("over", 11), usage("granted", 15, hard=25)]
    spec = SHARE["spec"] | {"machineTypes": ["small"]}

    (effect,) = consequences(SHARE, {"spec": spec}, usages)

    assert mentions(effect, "types", "small")
    assert list(consequences(SHARE, {"spec": spec}, [])) == []
    assert len(list(consequences(SHARE, {"spec": spec}, None))) == 1


@pytest.mark.parametrize(
    ("time", "words"),
    [
        ("2030-01-14T23:59:50Z", "in 14 days"),
        ("2030-01-01T00:00:00+03:00", "3 hours ago"),
        ("2029-12-31T23:59:30Z", "just now"),
        ("soon", "soon"),
    ],
)
def test_relative_times(time, words) -> None:
    assert relative_time(time, datetime(2030, 1, 1, tzinfo=UTC)) == words


@pytest.mark.parametrize("name", ["..", "a/../b", "a?watch=1", "%2e%2e"])
def test_a_name_cannot_lead_to_another_path(name) -> None:
    with pytest.raises(ConsoleError) as refused:
        path_of("quotas", name)

    assert mentions(str(refused.value), f'"{name}"', "name")


@pytest.mark.parametrize(
    ("text", "selector"),
    [
        ("*", {}),
        ("team=blue, stage==dev", {"matchLabels": {"team": "blue", "stage": "dev"}}),
        ("a!=b", {"matchExpressions": [{"key": "a", "operator": "NotIn", "values": ["b"]}]}),
        ("!a", {"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]}),
        ("a=b,a=c", {"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "a", "operator": "In", "values": ["c"]}]}),
    ],
)
def test_a_selector_is_typed_as_for_kubectl(text, selector) -> None:
    assert quota_spec({"spec.namespaceSelector": text}, {})["namespaceSelector"] == selector


@pytest.mark.parametrize(
    ("field", "text"), [("spec.namespaceSelector", "size>1"), ("more.1.limit", ""), ("more.1.metric", "cpu")]
)
def test_input_that_would_be_lost_is_refused_at_its_field(field, text) -> None:
    with pytest.raises(ConsoleError) as refused:
        quota_spec({"spec.metrics[cpu]": "1", "more.1.metric": "pods", "more.1.limit": "2", field: text}, {})

    assert [cause["field"] for cause in refused.value.causes] == [field]


def test_an_edit_keeps_what_the_form_does_not_have() -> None:
    stored = {"scope": "shared", "metrics": {}, "namespaceSelector": {}, "ofANewerServer": 1}

    assert quota_spec({"spec.scope": "shared"}, stored) == stored


def test_a_dot_in_a_metric_does_not_make_it_a_volume_class() -> None:
    named = {"requests.cpu", "example.com/licenses", "storage.example.com/disks"}

    assert set(metric_hints(named, ["standard"])) == named | set(metric_hints([], ["standard"]))


def test_a_quota_of_another_namespace_is_not_taken_for_the_total_of_that_name() -> None:
    total = cast("RawQuota", a_quota(name="total", namespace="platform"))
    foreign, own = (a_binding(quotas=["total"], quota_namespace=namespace) for namespace in ("finance", "platform"))

    assert OwnedAccounts((), [foreign], {"total": total}).total_of("account") is None
    assert OwnedAccounts((), [own], {"total": total}).total_of("account") == total
