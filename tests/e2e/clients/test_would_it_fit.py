"""Compares "Would it fit?" with dry runs of real pods, which pass Kubernetes' defaults, LimitRanges and the meter."""

from collections import Counter
from collections.abc import Iterator, Mapping
from random import Random

import pytest

from apis.kubernetes.namespaces import NAME_LABEL
from tests.helpers.clients.api import Api
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, pods_in
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_core, a_quota
from tests.helpers.ui.installation import running_ui
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.e2e

GPU = "requests.nvidia.com/gpu"
RESOURCES = ("requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
LIMIT_RANGES = (
    {},
    {"defaultRequest": {"cpu": "1", "memory": "2Gi"}},
    {"default": {"cpu": "3", "memory": "3Gi"}},
    {"max": {"cpu": "3"}, "min": {"memory": "2Gi"}},
    {"default": {"cpu": "2"}, "maxLimitRequestRatio": {"cpu": "2"}},
)


@pytest.fixture
def url(cluster: RealCluster) -> Iterator[str]:
    """The address of a web UI that passes its visitors' tokens on to the cluster."""
    address = f"127.0.0.1:{reserved_port(cluster)}"
    with running_ui(
        *(f"--listen={address}", f"--origin=http://{address}", "--trusted-proxy=127.0.0.1"),
        *(f"--server={cluster.url}", f"--certificate-authority={cluster.kube.path}"),
    ) as found:
        yield found


def token_of_member(cluster: RealCluster, namespaces: list[str]) -> str:
    """Returns the token of an account that has the role `edit` in the namespaces."""
    for name in namespaces:
        account = f"--serviceaccount={namespaces[0]}:default"
        cluster.kubectl("create", "rolebinding", "member", "-n", name, "--clusterrole=edit", account)
    token = cluster.kubectl("create", "token", "default", "-n", namespaces[0]).stdout.decode().strip()
    wait_allowed(cluster, cluster.kubeconfig("fit", token=token), "create", "quotareviews", "-n", namespaces[-1])
    return token


def amount(random: Random, metric: str, least: int, most: int) -> str:
    return f"{random.randint(least, most)}{'Gi' * metric.endswith('memory')}"


def pod_with(fields: Mapping[str, str], namespace: str) -> Object:
    resources: Object = {"requests": {}, "limits": {}}
    for metric, text in fields.items():
        side, _, name = metric.partition(".")
        resources["limits" if metric == GPU else side][name] = text
    container = {"name": "main", "image": "none", "resources": resources}
    return a_core("Pod", "new", namespace, spec={"containers": [container]})


async def test_the_verdict_on_random_pods_is_that_of_a_dry_run(cluster, metering: Metering, api: Api, url) -> None:
    random = Random(135)
    team = metering.team({"pods": "100"}, namespaces=2 * len(LIMIT_RANGES))
    for number, namespace in enumerate(team.namespaces):
        limits = {metric: amount(random, metric, 2, 5) for metric in (*random.sample(RESOURCES, 2), GPU)}
        limits[random.choice(["pods", "count/pods"])] = "0" if number == 1 else "1"
        quota = a_quota(namespace=namespace, scope="shared", metrics=limits, selects={NAME_LABEL: namespace})
        quota["spec"]["action"] = "Warn" if number == 2 else "Deny"
        await api.have(quota)
        if item := LIMIT_RANGES[number // 2]:
            cluster.apply(a_core("LimitRange", "sizes", namespace, spec={"limits": [{"type": "Container", **item}]}))
    token = token_of_member(cluster, list(team.namespaces))
    metering.start()
    metering.enforce(team.meter())

    statuses: Counter[int] = Counter()
    for namespace in team.namespaces:
        for _ in range(10):
            fields = {metric: amount(random, metric, 1, 4) for metric in (*RESOURCES, GPU) if random.random() < 0.5}
            page = Reader(url, token, f"/namespaces/{namespace}/fit-amounts")
            page.fill(fields)
            page.press("Check")

            answer = await api.request("POST", f"{pods_in(namespace)}?dryRun=All", pod_with(fields, namespace))

            assert page.fits() == (answer.status == 201), (fields, answer.message, page.text("verdict"))
            statuses[answer.status] += 1
    assert statuses.keys() == {201, 403, 422}
    assert min(statuses[201], statuses[403]) >= 15
