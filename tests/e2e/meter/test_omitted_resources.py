"""A Quota refuses the same pods as a ResourceQuota does for omitting a request or limit."""

import re
import shutil
from collections.abc import Mapping

import pytest

from apis.kubernetes.namespaces import NAME_LABEL
from tests.helpers.clients.api import Answer, Api
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering, Team, create_namespaces, pods_in
from tests.helpers.objects.builders import a_core, a_pod, a_quota
from tests.helpers.waiting import until

pytestmark = pytest.mark.e2e

BOTH = {"cpu": "100m", "memory": "64Mi"}
ZEROS = {"cpu": "0", "memory": "0"}
PAGES = {"hugepages-2Mi": "2Mi"}


def container(name: str, **resources: Mapping[str, str]) -> Object:
    return {"name": name, "image": "none", "resources": resources}


def sidecar(name: str, **resources: Mapping[str, str]) -> Object:
    return container(name, **resources) | {"restartPolicy": "Always"}


BARE = container("bare")
FULL = container("full", requests=BOTH, limits=BOTH)
PODS: Mapping[str, Object] = {
    "nothing": {"containers": [BARE]},
    "everything": {"containers": [FULL]},
    "requests": {"containers": [container("main", requests=BOTH)]},
    "limits": {"containers": [container("main", limits=BOTH)]},
    "cpu": {"containers": [container("main", limits={"cpu": "1"})]},
    "memory": {"containers": [container("main", requests={"memory": "1Mi"})]},
    "gpu": {"containers": [container("main", limits={"example.com/gpu": "1"})]},
    "zero-requests": {"containers": [container("main", requests=ZEROS)]},
    "zero-limits": {"containers": [container("main", limits=ZEROS)]},
    "second-container": {"containers": [FULL, BARE]},
    "each-a-half": {"containers": [container("b", limits={"cpu": "1"}), container("a", limits={"memory": "1Mi"})]},
    "bare-init": {"containers": [FULL], "initContainers": [BARE]},
    "full-init": {"containers": [BARE], "initContainers": [FULL]},
    "zero-init": {"containers": [FULL], "initContainers": [container("init", limits=ZEROS)]},
    "bare-sidecar": {"containers": [FULL], "initContainers": [sidecar("proxy")]},
    "full-sidecar": {"containers": [FULL], "initContainers": [sidecar("proxy", limits=BOTH)]},
    "all-bare": {"containers": [BARE], "initContainers": [sidecar("proxy"), container("init")]},
    "pod-level": {"containers": [BARE], "resources": {"requests": BOTH, "limits": BOTH}},
    "pod-level-cpu": {"containers": [BARE], "resources": {"requests": {"cpu": "1"}}},
    "pod-level-limit": {"containers": [BARE], "resources": {"limits": {"memory": "1Gi"}}},
    "pod-level-zero": {"containers": [BARE], "resources": {"requests": {"cpu": "0"}}},
    "pod-level-pages": {"containers": [BARE], "resources": {"limits": PAGES | {"memory": "1Gi"}}},
    "pod-level-empty": {"containers": [BARE], "resources": {"requests": {}}},
    "gated": {"containers": [BARE], "schedulingGates": [{"name": "example.com/queue"}]},
    "overhead": {"containers": [BARE], "runtimeClassName": "omitted-resources"},
}
REQUIRED = ("requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
QUOTAS = (
    *({metric: "1P"} for metric in REQUIRED),
    dict.fromkeys(REQUIRED, "1P"),
    dict.fromkeys(REQUIRED, "0"),
    {"requests.example.com/gpu": "1", "pods": "1"},
    {"requests.ephemeral-storage": "1Gi", "limits.ephemeral-storage": "1Gi"},
)
DEFAULTS = {"limits": [{"type": "Container", "defaultRequest": BOTH, "default": {"cpu": "1"}}]}
CASES = [*((limits, None) for limits in QUOTAS), *(({metric: "1P"}, DEFAULTS) for metric in REQUIRED[1:])]


def verdict(answer: Answer) -> tuple[int, list[str], list[str]]:
    """Returns the status code, the words that tools look for, and what the message says that each container omits."""
    phrases = re.findall("(?:failed|exceeded) quota:", answer.message)
    return answer.status, phrases, re.findall(r"[\w.]+ for: [\w,]+", answer.message)


async def test_no_verdict_differs_from_that_of_a_resource_quota(
    cluster: RealCluster, metering: Metering, api: Api, request: pytest.FixtureRequest
) -> None:
    ours = metering.team({"pods": "1"}, namespaces=len(CASES))
    theirs = Team(cluster, f"core-{ours.name}", [f"core-{name}" for name in ours.namespaces])
    request.addfinalizer(lambda: cluster.kubectl("delete", "--wait=false", "namespaces", *theirs.namespaces))
    create_namespaces(theirs, cluster)
    overhead = {"handler": "sandbox", "overhead": {"podFixed": BOTH}}
    cluster.apply(a_core("RuntimeClass", "omitted-resources", **overhead) | {"apiVersion": "node.k8s.io/v1"})
    request.addfinalizer(lambda: cluster.kubectl("delete", "runtimeclass", "omitted-resources"))
    cases = list(zip(ours.namespaces, theirs.namespaces, CASES, strict=True))
    core = []
    for here, there, (limits, defaults) in cases:
        await api.have(a_quota(namespace=here, scope="shared", metrics=limits, selects={NAME_LABEL: here}))
        core.append(a_core("ResourceQuota", "quota", there, spec={"hard": limits}))
        core += (a_core("LimitRange", "defaults", name, spec=defaults) for name in (here, there) if defaults)
    cluster.apply(*core)
    metering.start()
    metering.enforce(ours.meter())
    cluster.wait(lambda: all("used" in quota["status"] for quota in cluster.get("resourcequotas", "-A")["items"]))

    async def verdicts(namespace: str) -> Object:
        pods = {name: a_core("Pod", name, namespace, spec=spec) for name, spec in PODS.items()}
        path = f"{pods_in(namespace)}?dryRun=All"
        return {name: verdict(await api.request("POST", path, pod)) for name, pod in pods.items()}

    seen = []
    for here, there, case in cases:
        expected = await verdicts(there)
        assert await verdicts(here) == expected, case
        if case[1] is None:  # A LimitRange's defaults make some pod-level resources invalid.
            seen += expected.values()
    assert {(status, *phrases) for status, phrases, _ in seen} == {
        (201,),
        (403, "failed quota:"),
        (403, "exceeded quota:"),
    }

    # Programs get the same facts as causes.
    refused = await api.request("POST", pods_in(ours.namespaces[0]), a_core("Pod", "web", spec=PODS["all-bare"]))
    (omitted,) = refused.shortages
    assert (omitted.name, omitted.containers) == ("requests.cpu", ("bare", "init", "proxy"))


@pytest.mark.skipif(not shutil.which("jq"), reason="jq is not on the PATH")
async def test_the_guides_find_the_pods_that_would_be_refused_and_give_them_defaults(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({"requests.cpu": "10", "requests.memory": "10Gi"})
    (here,) = team.namespaces
    names = ("requests", "cpu", "zero-requests", "pod-level-cpu", "bare-sidecar")
    cluster.apply(*(a_core("Pod", name, here, spec=PODS[name]) for name in names))

    found = cluster.shell(example("docs/tasks/rollout.md", "find-omitted")).splitlines()

    assert [line for line in found if line.startswith(f"{here}/")] == [
        f"{here}/bare-sidecar proxy: requests.cpu requests.memory",
        f"{here}/cpu main: requests.memory",
    ]
    metering.start()
    metering.enforce(team.meter())
    cluster.kubectl("apply", "-n", here, "-f-", stdin=example("docs/tasks/quotas.md", "limit-range").encode())

    async def is_admitted() -> bool:  # The LimitRanger reads from a cache.
        return (await api.request("POST", pods_in(here), a_pod("web", here))).status == 201

    await until(is_admitted)


async def test_only_a_resource_quota_refuses_to_resize_an_earlier_pod(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({"limits.memory": "1Gi"})
    (here,) = team.namespaces
    cluster.apply(a_pod("web", here, {"cpu": "1"}))
    metering.start()
    metering.enforce(team.meter())

    async def resize(cpu: str) -> Answer:
        patch = {"spec": {"containers": a_pod("web", here, {"cpu": cpu})["spec"]["containers"]}}
        headers = {"Content-Type": "application/strategic-merge-patch+json"}
        return await api.request("PATCH", f"{pods_in(here)}/web/resize", patch, headers=headers)

    assert (await resize("2")).status == 200
    cluster.apply(a_core("ResourceQuota", "core", here, spec={"hard": {"limits.memory": "1Gi"}}))

    async def is_refused() -> bool:
        return "failed quota: core" in (await resize("3")).message

    await until(is_refused)
