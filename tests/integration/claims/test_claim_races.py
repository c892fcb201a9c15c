"""Many clients compete for claims on two replicas."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence

import pytest

from tests.helpers.clients.api import Api, Object
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.usefixtures("verified")

LICENSES = "example.com/licenses"
LIMIT = 5
CLIENTS = 100
ROUNDS = 6
NAMESPACES = [f"team-{number}" for number in range(10)]


@pytest.fixture(scope="module")
def replica(server: ServerProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("replica") / "data", etcd_servers=server.etcd_servers) as process:
        yield process


@pytest.fixture
async def apis(api: Api, replica: ServerProcess) -> AsyncIterator[Sequence[Api]]:
    """A client of each replica."""
    async with replica.client() as session:
        yield api, Api(session)


def selecting(metrics: dict[str, str]) -> Object:
    quota = a_quota(scope="shared", metrics=metrics, selects={})
    names = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": NAMESPACES}
    quota["spec"]["namespaceSelector"] = {"matchExpressions": [names]}
    return quota


async def race(apis: Sequence[Api], metrics: dict[str, str], binding: str | None) -> list[Object]:
    """Sends all claims at once, to both replicas in each namespace. Returns those that were admitted."""
    answers = await asyncio.gather(
        *(
            apis[n % 2].create(a_claim(f"claim-{n}", metrics, namespace=NAMESPACES[n // 2 % 10], binding=binding))
            for n in range(CLIENTS)
        )
    )
    assert [answer for answer in answers if answer.status not in (201, 403)] == []
    assert Counter(answer.status for answer in answers) == {201: LIMIT, 403: CLIENTS - LIMIT}
    assert all("exceeded quota" in answer.message for answer in answers if answer.status == 403)
    return [answer.body for answer in answers if answer.status == 201]


@pytest.mark.parametrize("binding", ["binding", None], ids=["bindings", "selector"])
async def test_exactly_as_many_claims_as_fit_are_admitted_in_every_round(
    apis: Sequence[Api], binding: str | None
) -> None:
    if binding is None:
        await apis[0].have(selecting({LICENSES: str(LIMIT)}))
    else:
        bindings = (a_binding(namespace=name, quotas=["quota"]) for name in NAMESPACES)
        await apis[0].have(a_quota(metrics={LICENSES: str(LIMIT)}), *bindings)

    for number in range(ROUNDS):
        admitted = await race(apis, {LICENSES: "1"}, binding)

        assert await apis[0].used("garden-trial", "quota") == {LICENSES: str(LIMIT)}
        deleted = await asyncio.gather(*map(apis[number % 2].delete_object, admitted))
        assert {answer.status for answer in deleted} == {200}


async def test_a_claim_is_charged_on_all_metrics_and_quotas_or_on_none(apis: Sequence[Api]) -> None:
    await apis[0].have(
        selecting({LICENSES: "100", "requests.cpu": "100"}),
        a_quota(name="bound", metrics={"requests.cpu": "100", "requests.memory": f"{LIMIT}Gi"}),
        *(a_binding(namespace=name, quotas=["bound"]) for name in NAMESPACES),
    )

    await race(apis, {LICENSES: "2", "requests.cpu": "3", "requests.memory": "1Gi"}, "binding")

    assert await apis[0].used("garden-trial", "quota") == {LICENSES: "10", "requests.cpu": "15"}
    assert await apis[1].used("garden-trial", "bound") == {"requests.cpu": "15", "requests.memory": "5Gi"}
