"""The quotas that `kubectl quota suggest` prints. tests/e2e/quotas/test_rollout_guide.py applies them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import cast
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.quota.model.usage import decode
from apis.garden.v1beta1.quotas.quota import selector_of
from apis.garden.v1beta1.quotas.quota_fields import DEFAULT_WARN_AT_PERCENT
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.encoding.codec import decode_yaml_stream
from apis.meta.types.names import dns1123_label
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota.flags import parse
from quotaapi.console.model.suggestions import SuggestionQuery, Suggestions, limit_for, suggest
from quotaapi.console.model.usage_values import UsageRow
from quotaapi.console.plugin.usage.ranking import column_order
from tests.helpers.facts import mentions

CPU = "requests.cpu"
GPU = "requests.nvidia.com/gpu"
BY_TEAM = SuggestionQuery("label:team", "quotas", 25)


def in_use(namespace: str, metrics: Mapping[str, str], *, pending: bool = False) -> UsageRow:
    amounts = decode(metrics)
    return UsageRow(namespace, amounts, {} if pending else amounts, amounts if pending else {})


def for_teams(teams: Mapping[str, str], *usage: UsageRow, existing: Sequence[Object] = ()) -> Suggestions:
    """Returns the suggestions, given the team of each namespace."""
    labels = {namespace: {"team": team} for namespace, team in teams.items()}
    return suggest(BY_TEAM, usage, labels, cast("Sequence[RawQuota]", existing))


def limits(suggestions: Suggestions) -> dict[str, Object]:
    return {quota["metadata"]["name"]: quota["spec"]["metrics"] for quota in suggestions.quotas}


def test_a_team_cannot_add_invented_gpus_to_the_suggestions() -> None:
    invented = {"requests.example.com/gpu": "1", "gpu.x.deviceclass.resource.k8s.io/devices": "1"}

    suggestions = for_teams(
        {"web": "shop", "train": "vision"}, in_use("web", {CPU: "8"}), in_use("train", {CPU: "8", **invented})
    )

    assert limits(suggestions) == {"shop": {CPU: "10"}, "vision": {CPU: "10"}}


@pytest.mark.parametrize(
    ("metric", "used", "limit"),
    [
        (CPU, "100m", "1"),
        (CPU, "8", "10"),
        (CPU, "130", "170"),
        (GPU, "1", "2"),
        ("requests.memory", "100Mi", "1Gi"),
        ("requests.memory", "1Ti", "1300Gi"),
    ],
)
def test_limits_are_round_numbers(metric: str, used: str, limit: str) -> None:
    assert limit_for(metric, nanos_of(used), 25) == limit


@given(st.integers(1, 10**6 * NANOS), st.integers(0, 500))
def test_a_limit_has_the_headroom_and_not_much_more(used: int, percent: int) -> None:
    wanted = used * (100 + percent)
    limit = 100 * nanos_of(limit_for(CPU, used, percent))
    assert wanted <= limit <= wanted * 1.1 + 110 * NANOS


def test_a_team_gets_the_sum_of_its_namespaces_including_pending_pods() -> None:
    found = for_teams(
        {"train": "vision", "serve": "vision", "shop": "shop"},
        in_use("train", {CPU: "4", GPU: "4"}, pending=True),
        in_use("serve", {CPU: "4", "requests.memory": "8Gi", "pods": "2"}),
        in_use("shop", {CPU: "800m"}),
    )
    assert limits(found) == {"shop": {CPU: "1", GPU: "0"}, "vision": {CPU: "10", "requests.memory": "10Gi", GPU: "5"}}
    pending, required = found.notes
    assert pending.endswith(": vision.")
    assert mentions(required, CPU, "requests.memory", "LimitRange")


def test_whatever_is_left_out_is_named() -> None:
    usage = [in_use(name, {CPU: "1"}) for name in ("new", "stray", "named", "selected")]
    teams = {name: name for name in ("new", "idle", "named", "selected")}
    selector = {"matchLabels": {"team": "selected"}}
    existing: list[Object] = [
        {"metadata": {"namespace": "quotas", "name": "named"}, "spec": {}},
        {"metadata": {"namespace": "other", "name": "x"}, "spec": {"namespaceSelector": selector}},
    ]
    found = for_teams(teams, *usage, existing=existing)
    assert limits(found) == {"idle": {CPU: "0", "requests.memory": "0"}, "new": {CPU: "2"}}
    named = [note.rpartition(": ")[2] for note in found.notes[:-1]]
    assert named == ["stray.", "named, selected.", "idle."]


def test_an_idle_namespace_only_gets_a_quota_if_it_is_metered() -> None:
    labels = {"kube-public": {}, "new": {"quota.garden.sapcloud.io/metered": "true"}}

    assert list(limits(suggest(replace(BY_TEAM, group_by="namespace"), (), labels, ()))) == ["new"]


@given(st.integers(1, 1000))
def test_by_default_a_team_starts_below_the_warning_threshold(cpus: int) -> None:
    limit = int(limit_for(CPU, cpus * NANOS, parse(["suggest"]).headroom))

    assert 100 * cpus < (DEFAULT_WARN_AT_PERCENT - 10) * limit


def test_kube_system_is_neither_counted_nor_selected() -> None:
    usage = in_use("kube-system", {CPU: "80"}), in_use("tools", {CPU: "8"})
    (quota,) = for_teams({"kube-system": "platform", "tools": "platform"}, *usage).quotas
    assert quota["spec"]["metrics"] == {CPU: "10"}
    assert quota["spec"]["namespaceSelector"]["matchExpressions"][0]["values"] == ["kube-system"]

    labels: dict[str, dict[str, str]] = {"kube-system": {}, "tools": {}}
    by_namespace = suggest(replace(BY_TEAM, group_by="namespace"), usage, labels, ())
    assert list(limits(by_namespace)) == ["tools"]


def test_a_team_that_could_edit_its_own_quota_causes_a_warning() -> None:
    _, note = for_teams({"quotas": "shop"}, in_use("quotas", {CPU: "1"})).notes
    assert note.startswith("Warning: ")


@given(st.permutations(["ml", "ML", "m_l", "m.l", "true", "123", "X" * 63]))
def test_any_label_values_give_valid_names_and_the_same_file_in_any_order(values: list[str]) -> None:
    def manifests(ordered: Sequence[str]) -> bytes:
        teams = {f"of-{value}": value for value in ordered}
        return for_teams(teams, *(in_use(name, {CPU: "1"}) for name in teams)).as_yaml()

    assert manifests(values) == manifests(sorted(values))
    quotas = [document.value for document in decode_yaml_stream(manifests(values))]
    selected = {quota["spec"]["namespaceSelector"]["matchLabels"]["team"] for quota in quotas}
    names = {quota["metadata"]["name"] for quota in quotas}
    assert selected == set(values)
    assert len(names) == len(values)
    assert not any(map(dns1123_label, names))


@pytest.mark.parametrize("resource", ["google.com/tpu", "aws.amazon.com/neuron", "habana.ai/gaudi"])
def test_other_accelerators_are_limited_and_ranked_like_gpus(resource: str) -> None:
    metric = f"requests.{resource}"

    suggestions = for_teams(
        {"web": "shop", "train": "vision"}, in_use("web", {CPU: "8"}), in_use("train", {metric: "8"})
    )

    assert limits(suggestions) == {"shop": {CPU: "10", metric: "0"}, "vision": {metric: "10"}}
    assert column_order(["pods", CPU, metric, GPU]) == ["gpu", metric, "cpu", "pods"]


def test_teams_are_not_compared_with_every_existing_quota() -> None:
    teams = {f"namespace-{number}": f"team-{number}" for number in range(40)}
    existing = for_teams(teams).quotas[:20]

    with patch("quotaapi.console.model.suggestions.selector_of", wraps=selector_of) as looked_at:
        suggestions = for_teams(teams, existing=existing)

    assert len(suggestions.quotas) == 20
    assert looked_at.call_count <= len(teams) + len(existing)
