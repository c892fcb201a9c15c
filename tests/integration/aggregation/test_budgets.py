"""A budget with `whenSpent: Expire` in a cluster: its events, and what members can do about the expiration."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION, REGULAR_EXPIRATION, SPENT_BUDGETS
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.fakes.host_cluster import EVENTS, Cluster
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.aggregated import Authorities, BehindCluster
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.slow]

START = datetime(2031, 1, 10, tzinfo=UTC)
SHOOTS = "namespaces/garden-dev/shoots"


def at(hours: int) -> str:
    return format_rfc3339(START + timedelta(hours=hours))


async def test_a_spent_budget_is_announced_once_and_only_its_sponsor_can_postpone_the_end(
    tmp_path: Path, authorities: Authorities, the_cluster: Cluster, cluster_kubeconfig: Path, etcd_url: str
) -> None:
    clock = SetClock(tmp_path / "now", START)
    server = BehindCluster(
        tmp_path / "data",
        authorities=authorities,
        kubeconfig=cluster_kubeconfig,
        etcd_servers=etcd_url,
        program=clock.program(),
    )
    sponsor, member = (authorities.users.client(name, "dev") for name in ("sponsor", "member"))
    the_cluster.may = lambda spec: spec["user"] == "sponsor" or (spec["resourceAttributes"]["resource"] == "shoots")
    for name in ("garden-trial", "garden-dev"):
        the_cluster.add_namespace(name)
    the_cluster.secrets.add(("garden-trial", "account"))
    quota = a_quota(scope="project", days=14)
    quota["spec"]["budget"] = {"metrics": {"cpu": "100"}, "whenSpent": "Expire"}

    def reasons() -> Counter[str]:
        return Counter(event["reason"] for event in the_cluster.events.values())

    async def annotations() -> Object:
        found: Object = (await server.ask(f"{SHOOTS}/shoot", pair=member))[1]["metadata"]
        return dict(found["annotations"])

    async def is_marked() -> bool:
        return SPENT_BUDGETS in await annotations()

    async def annotate(given: Object, *, apply: bool = False, by_sponsor: bool = False) -> tuple[int, Object]:
        shoot = a_shoot(machines=1)
        shoot["metadata"]["annotations"] = given
        media_type = "apply-patch+yaml" if apply else "merge-patch+json"
        return await server.ask(
            f"{SHOOTS}/shoot" + ("?fieldManager=flux&force=true" if apply else ""),
            pair=sponsor if by_sponsor else member,
            method="PATCH",
            headers={"Content-Type": f"application/{media_type}"},
            body=shoot,
        )

    with server:
        for obj in (a_profile(), quota, a_binding(quotas=["quota"]), a_shoot(machines=1)):
            status, body = await server.ask(path_of(obj), pair=sponsor, method="POST", body=obj)
            assert status == 201, body
        clock.set(START + timedelta(hours=40))
        await until(lambda: reasons()["NearLimit"])

    clock.set(START + timedelta(hours=60))
    with server:
        await until(is_marked)
        await until(lambda: reasons()["Exhausted"])
        marked = await annotations()
        assert (marked[EXPIRATION], marked[REGULAR_EXPIRATION]) == (at(60 + 24), at(14 * 24))
        for apply in (False, True):
            status, body = await annotate({EXPIRATION: at(85)}, apply=apply)
            assert status == 403
            assert mentions(body["message"], at(60 + 24), "budget", "garden-trial/quota")
            await annotate({SPENT_BUDGETS: "", REGULAR_EXPIRATION: at(999)}, apply=apply)
        await annotate({}, apply=True)
        await annotate(dict.fromkeys(marked))
        assert await annotations() == marked
        again = await server.ask(SHOOTS, pair=member, method="POST", body=a_shoot("again", 1))
        assert again[0] == 403

    asked = the_cluster.asked[EVENTS]
    with server:
        await until(lambda: the_cluster.asked[EVENTS] > asked and reasons()["ExpiresIn24Hours"])
        assert (await annotate({EXPIRATION: at(100)}, by_sponsor=True))[0] == 200
        assert (await annotations())[EXPIRATION] == at(100)

    clock.set(START + timedelta(hours=100))
    with server:

        async def is_gone() -> bool:
            return (await server.ask(f"{SHOOTS}/shoot", pair=member))[0] == 404

        await until(is_gone, seconds=120)
        await until(lambda: reasons()["Expired"])

    assert reasons() == {"NearLimit": 1, "Exhausted": 1, "ExpiresIn24Hours": 1, "Expired": 1}
    messages = {event["reason"]: event["message"] for event in the_cluster.events.values()}
    assert mentions(messages["Expired"], "budget", "garden-trial/quota")
