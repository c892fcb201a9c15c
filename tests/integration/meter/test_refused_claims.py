"""An admission policy refuses the claim of a pod that already exists."""

from collections.abc import Iterator

import pytest

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.meta.clock import utc_now
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import text_at
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_meter, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.slow

UNCOUNTED = "ObjectsNotCounted"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    directory = tmp_path_factory.mktemp("server")
    folder = AdmissionFolder(directory / "admission")
    claims = {"resourceRules": [a_rule(resources=["quotaclaims"])]}
    policy = a_policy(expression="object.spec.objectRef.name != 'odd'", matchConstraints=claims)
    folder.write(policy, a_policy_binding())
    with ServerProcess(directory / "data", arguments=folder.arguments) as process:
        yield process


async def test_only_the_quotas_that_should_count_the_pod_are_not_enforced(metered: MeteredCluster) -> None:
    api = metered.api
    team, sibling, stranger = [await metered.namespace({"pods": "5"}) for _ in range(3)]
    both = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": [team, sibling]}
    for scope in ("shared", "project"):
        quota = a_quota(name=scope, namespace="platform", scope=scope, metrics={"pods": "5"})
        quota["spec"]["namespaceSelector"] = {"matchExpressions": [both]}
        await api.have(quota)
    await metered.create_pod("odd", team)
    meter = await metered.start_meter("--reservation-timeout=1s")
    await api.have(a_meter(action="Deny", failurePolicy="Fail"))
    await metered.until_reason("NotCharged")

    async def applied(namespace: str, field: str = "reason") -> dict[str, str]:
        items = (await api.request("GET", f"namespaces/{namespace}/appliedquotas")).body["items"]
        return {item["spec"]["quotaRef"]["name"]: text_at(enforced_condition(item), field) for item in items}

    async def are_unenforced(*expected: str) -> bool:
        return set(expected) == {
            "{namespace}/{name}".format_map(quota["metadata"])
            for quota in await api.items("Quota")
            if text_at(enforced_condition(quota), "status") != "True"
        }

    await until(lambda: are_unenforced(f"{team}/quota", "platform/shared", "platform/project"))
    assert await applied(stranger) == {"quota": "Metered"}
    assert await applied(team) == {"quota": UNCOUNTED, "shared": UNCOUNTED, "project": UNCOUNTED}
    assert await applied(sibling) == {"quota": "Metered", "shared": UNCOUNTED, "project": "Metered"}
    assert team not in (await applied(sibling, "message"))["shared"]

    # The refusal doesn't hide a state that concerns everyone, and that state doesn't hide the refusal.
    since = ready_condition(await metered.entry())["lastTransitionTime"]
    await until(lambda: format_rfc3339(utc_now()) > since)  # Conditions have whole seconds.
    meter.kill9()
    meter = await metered.start_meter("--reservation-timeout=1h")
    merge = {"Content-Type": "application/merge-patch+json"}
    await api.request("PATCH", "meters/pods", {"spec": {"labels": ["app"]}}, headers=merge)
    await metered.until_reason("EarlierWrites")
    assert ready_condition(await metered.entry())["lastTransitionTime"] > since
    assert (await applied(team))["quota"] == UNCOUNTED

    meter.kill9()
    await metered.delete_pod("odd", team)
    await metered.start_meter("--reservation-timeout=1s")
    await until(are_unenforced)
