"""The remaining quota is reported as a single answer, in a single unit."""

from typing import cast

from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from quotaapi.console.model.headroom import Headroom, grants_of, headroom_by_binding
from tests.helpers.objects.applied_quotas import applied, decided
from tests.helpers.objects.builders import a_binding, a_request

SHARE = applied("share", gpu="0/4", cpu="8/20", days=28)
TOTAL = applied("total", scope="secret", gpus="7/8", cpu="8/100", days=14)
TEAM = applied("team", (), scope="shared", gpu="7/10", pods="1/10")


def left(headroom: Headroom) -> dict[str, tuple[str, str]]:
    return {
        limit.metric: (limit.left, cast("RawAppliedQuota", limit.quota)["spec"]["quotaRef"]["name"])
        for limit in headroom.limits
    }


def test_the_quota_with_the_least_headroom_sets_each_metric_and_the_lifetime() -> None:
    (only,) = headroom_by_binding([SHARE, TOTAL, TEAM])

    assert left(only) == {"cpu": ("12", "share"), "gpu": ("1", "total"), "pods": ("9", "team")}
    assert only.lifetime == (14, "garden-trial/total")


def test_of_two_limits_with_equal_headroom_the_shared_one_is_named() -> None:
    (only,) = headroom_by_binding([applied("share", gpu="0/1"), TOTAL])

    assert left(only)["gpu"] == ("1", "total")


def test_bindings_with_other_quotas_get_their_own_answer() -> None:
    quotas = [applied("share", ["a", "b"], gpu="3/4"), applied("big", ["c"], gpu="0/50"), TEAM]

    found = headroom_by_binding(quotas, [a_binding(name="without-quotas")])

    assert [(headroom.bindings, left(headroom)) for headroom in found] == [
        (["a", "b"], {"gpu": ("1", "share")}),
        (["c"], {"gpu": ("3", "team")}),
        (["without-quotas"], {"gpu": ("3", "team")}),
        ([], {"pods": ("9", "team")}),
    ]


def test_a_team_without_bindings_has_one_answer() -> None:
    (only,) = headroom_by_binding([TEAM, applied("each", (), pods="1/3")])

    assert (only.bindings, left(only)) == ([], {"gpu": ("3", "team"), "pods": ("2", "each")})


def test_a_binding_that_admits_nothing_does_not_hide_the_remaining_quota_without_it() -> None:
    waiting = a_binding(name="trial", quotas=["share", "later"])

    closed, rest = headroom_by_binding([SHARE, TEAM], [waiting])

    assert (closed.closed, rest.closed) == (True, False)
    assert left(rest)["gpu"] == ("3", "team")


def test_only_grants_in_force_are_listed_and_the_first_to_end_comes_first() -> None:
    more = {"metrics": {"gpu": "1"}}
    requests = [
        decided(a_request(name="forever", quota="share"), more),
        decided(a_request(name="soon", quota="share"), more | {"expirationTime": "2030-01-01T00:00:00Z"}),
        decided(a_request(name="pending", quota="share")),
        decided(a_request(name="elsewhere", quota="other"), more),
    ]

    found = grants_of(headroom_by_binding([SHARE])[0], requests)

    assert [obj["metadata"]["name"] for obj in found] == ["soon", "forever"]
