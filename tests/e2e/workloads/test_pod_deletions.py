"""Which requests for pods each level of the deletion policy admits.

The honest requests imitate those in each tool's source. `tests/node/test_forced_deletion.py` shows what a real kubelet
does after the other ones.
"""

from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from uuid import uuid4

import pytest

from apis.garden.v1beta1.metering.meter import DELETION_POLICY_LABEL, METERED_LABEL, STRICT
from tests.helpers.clients.api import Answer, Api
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import pods_in
from tests.helpers.objects.builders import a_core
from tests.helpers.server.process import ROOT
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

MONTH = 30 * 24 * 3600
GRACE = "terminationGracePeriodSeconds"
COMMAND = {"exec": {"command": ["true"]}}
HOOK = {"lifecycle": {"postStart": COMMAND}}
PROBE = {"livenessProbe": COMMAND}
PROXY = {"name": "proxy", "image": "proxy"}
SIDECAR = {"name": "sidecar", "image": "sidecar", "restartPolicy": "Always"}


class Step(NamedTuple):
    """A request for a pod. `{}` in the path stands for the pod's name."""

    method: str
    path: str
    body: Object
    is_by_tenant: bool = True


def delete(seconds: int | None = None) -> Step:
    return Step("DELETE", "/{}", {"gracePeriodSeconds": seconds})


def delete_collection(seconds: int | None = None) -> Step:
    return Step("DELETE", "?fieldSelector=metadata.name={}", {"gracePeriodSeconds": seconds})


def evict(seconds: int | None = None) -> Step:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "deleteOptions": {"gracePeriodSeconds": seconds}}
    return Step("POST", "/{}/eviction", eviction)


def change(**spec: object) -> Step:
    return Step("PATCH", "/{}", {"spec": spec})


def report(phase: str, **state: Object) -> Step:
    """Returns the kubelet's report about the pod, and about its first container."""
    container = {"name": "c0", "image": "main", "state": state}
    return Step("PATCH", "/{}/status", {"status": {"phase": phase, "containerStatuses": [container]}}, False)


def pod(*containers: Object, grace: int = 30, **fields: object) -> Object:
    """Returns a pod's spec. Each positional argument has the additional fields of one container."""
    named = [{"name": f"c{number}", "image": "main"} | more for number, more in enumerate(containers or [{}])]
    return {"nodeName": "node", "containers": named, GRACE: grace, **fields}


RUNNING = report("Running", running={})
EXITED = report("Running", terminated={"exitCode": 0})
CRASHED = report("Running", waiting={"reason": "CrashLoopBackOff"})
PULLING = report("Pending", waiting={"reason": "ContainerCreating"})
BAD_IMAGE = report("Pending", waiting={"reason": "ImagePullBackOff"})
NEW_IMAGE = change(containers=[{"name": "c0", "image": "new"}])
DEBUG = Step("PATCH", "/{}/ephemeralcontainers", {"spec": {"ephemeralContainers": [PROXY | {"name": "debug"}]}}, False)
UNGATE = (
    change(schedulingGates=None)._replace(is_by_tenant=False),
    Step("POST", "/{}/binding", {"apiVersion": "v1", "kind": "Binding", "target": {"name": "node"}}, False),
)
FORCE = delete(0)


@dataclass(frozen=True)
class Case:
    """A pod that a tenant creates with server-side apply, and the requests that follow."""

    spec: Object
    steps: Sequence[Step] = ()
    metadata: Object = field(default_factory=dict)


NOTEBOOKS = {"a sidecar": ({}, {}), "a hook": (HOOK,), "a sidecar and a hook": (HOOK, {})}
NOTEBOOK_ENDS = {
    "runs": [RUNNING, FORCE],
    "has exited": [EXITED, FORCE],
    "has crashed": [CRASHED, FORCE],
    "is stopped": [RUNNING, delete(1)],
}
GATED = {"nodeName": "", "schedulingGates": [{"name": "kueue.x-k8s.io/admission"}]}
HONEST = {
    "GitHub's job": Case(pod(restartPolicy="Never"), [RUNNING, FORCE]),
    "GitHub's job with services": Case(pod({}, {}, {}, restartPolicy="Never"), [RUNNING, FORCE]),
    "Buildkite, with a bad image": Case(pod({}, {}, {}, grace=60, restartPolicy="Never"), [BAD_IMAGE, FORCE]),
    "Buildkite, during a pull": Case(pod({}, {}, {}, grace=60, restartPolicy="Never"), [PULLING, FORCE]),
    **{
        f"a notebook with {extras} that {end}": Case(pod(*containers, restartPolicy="OnFailure"), steps)
        for extras, containers in NOTEBOOKS.items()
        for end, steps in NOTEBOOK_ENDS.items()
    },
    "JupyterHub's image puller": Case(pod(grace=0, initContainers=[PROXY | {"name": "pull"}]), [RUNNING, delete()]),
    "Istio's sample": Case(pod(grace=0), [RUNNING, delete()]),
    "GitLab Runner 16": Case(pod({}, {}, {}, grace=0), [RUNNING, delete()]),
    "SkyPilot": Case(pod(restartPolicy="Never"), [RUNNING, FORCE]),
    "SkyPilot, with a sidecar": Case(pod({}, {}, restartPolicy="Never"), [RUNNING, FORCE]),
    "SkyPilot, under Kueue": Case(pod(restartPolicy="Never") | GATED, [*UNGATE, RUNNING, FORCE]),
    "SkyPilot, after an ordinary deletion": Case(pod(restartPolicy="Never"), [RUNNING, delete(), FORCE]),
    "SkyPilot, with a preemption hook": Case(
        pod({"lifecycle": {"preStop": COMMAND}}, {}, grace=600, restartPolicy="Never"), [RUNNING, delete(), FORCE]
    ),
    "Argo Workflows": Case(pod({}, {}, activeDeadlineSeconds=600), [RUNNING, FORCE]),
    "Flyte": Case(pod(grace=3600, initContainers=[SIDECAR]), [RUNNING, delete()]),
    "kubectl delete --force": Case(pod(PROBE), [RUNNING, delete(), FORCE]),
    "kubectl debug": Case(pod(grace=0), [RUNNING, DEBUG, delete()]),
}
MESHES: dict[str, Callable[[Object], Object]] = {
    "no mesh": lambda _spec: {},
    "native sidecar": lambda spec: {
        "initContainers": [
            PROXY | {"restartPolicy": "Always", "startupProbe": COMMAND},
            *spec.get("initContainers", ()),
        ]
    },
    "postStart hook": lambda spec: {"containers": [PROXY | HOOK | PROBE, *spec["containers"]]},
}
"""The fields that each service mesh changes in a pod's spec."""

CLOSED_AT_BOTH_LEVELS = {
    "a month in the spec": Case(pod(grace=MONTH), [delete()]),
    "a month in the spec, shortened": Case(pod(grace=MONTH), [delete(), delete(1)]),
    "a month in a deletion": Case(pod(), [delete(MONTH)]),
    "a month in a deletion, shortened": Case(pod(), [delete(MONTH), delete(1)]),
    "a month in a collection's deletion": Case(pod(), [delete_collection(MONTH)]),
    "a month in an eviction": Case(pod(), [evict(MONTH)]),
    "a month in an eviction, shortened": Case(pod(), [evict(MONTH), evict(1)]),
    "a month in the metadata": Case(pod(), [NEW_IMAGE, delete(1)], {"deletionGracePeriodSeconds": MONTH}),
    "a forged deletion": Case(pod(HOOK), [], {"deletionTimestamp": "2100-01-01T00:00:00Z"}),
    "a month after a new image": Case(pod(grace=MONTH), [NEW_IMAGE]),
    "a month after a deadline": Case(pod(grace=MONTH), [change(activeDeadlineSeconds=1)]),
    "a month after a probe": Case(pod(PROBE, grace=MONTH)),
    "a month after the main container": Case(
        pod(grace=MONTH, initContainers=[SIDECAR], restartPolicy="Never"), [EXITED]
    ),
    "a liveness probe's month": Case(pod({"livenessProbe": COMMAND | {GRACE: MONTH}}, grace=0)),
    "a startup probe's month": Case(pod({"startupProbe": COMMAND | {GRACE: MONTH}}, grace=1)),
    "a sidecar's probe": Case(pod(initContainers=[SIDECAR | {"livenessProbe": COMMAND | {GRACE: MONTH}}])),
    "100 containers in turn": Case(pod(*[{}] * 100, grace=60)),
    "a sum that overflows": Case(pod({}, {}, grace=2**62)),
}
CLOSED_IF_STRICT = {
    "30 minutes in the spec": Case(pod(grace=1800), [delete()]),
    "30 minutes in a deletion": Case(pod(), [delete(1800)]),
    "30 minutes in an eviction": Case(pod(), [evict(1800)]),
    "a hook that hangs": Case(pod(HOOK), [PULLING]),
    "a hook that hangs at a restart": Case(pod(HOOK), [CRASHED]),
    "a hook that hangs, without a grace period": Case(pod(HOOK, grace=0), [PULLING]),
    "a pull that never ends": Case(pod({}, {}), [PULLING]),
}
FORCED_ENDS = {"DELETE": FORCE, "deletecollection": delete_collection(0), "eviction": evict(0)}


@dataclass(frozen=True)
class Tenant:
    """A user whose only role is `edit` in one metered namespace."""

    api: Api
    admin: Api
    namespace: str

    async def refusal(self, case: Case, *more: Step) -> str:
        """Sends a case's requests for a new pod, until the policy refuses one. Returns its message, if it does."""
        name = f"pod-{uuid4().hex[:8]}"
        body = a_core("Pod", name, self.namespace, spec=case.spec)
        body["metadata"] |= case.metadata
        path = f"{pods_in(self.namespace)}/{name}?fieldManager=tool"
        answer = await self.api.request("PATCH", path, body, headers={"Content-Type": "application/apply-patch+yaml"})
        for step in (*case.steps, *more):
            if answer.status < 300:
                answer = await self._send(step, name)
        if answer.status < 300:
            return ""
        assert (answer.status, "denied request" in answer.message) == (403, True), answer
        assert "resulted in error" not in answer.message, answer
        return answer.message

    async def _send(self, step: Step, name: str) -> Answer:
        api = self.api if step.is_by_tenant else self.admin
        body = step.body | {"metadata": {"name": name}} if step.method == "POST" else step.body
        media = "application/strategic-merge-patch+json" if step.method == "PATCH" else "application/json"
        return await api.request(
            step.method, pods_in(self.namespace) + step.path.format(name), body, headers={"Content-Type": media}
        )


@pytest.fixture(scope="module", autouse=True)
def _policy(environment) -> Iterator[None]:
    policy = str(ROOT / "hack/helm-chart/policies/deletion.yaml")
    environment.cluster.kubectl("apply", "-f", policy)
    yield
    environment.cluster.kubectl("delete", "-f", policy)


@pytest.fixture
def level() -> str:
    return ""


@pytest.fixture
async def tenant(cluster: RealCluster, api: Api, level: str) -> AsyncIterator[Tenant]:
    name = f"team-{uuid4().hex[:8]}"
    namespace = a_core("Namespace", name)
    namespace["metadata"]["labels"] = {METERED_LABEL: "true"} | ({DELETION_POLICY_LABEL: level} if level else {})
    cluster.apply(namespace)
    cluster.kubectl("create", "rolebinding", "edit", "-n", name, "--clusterrole=edit", "--user=tenant")
    cluster.kubectl("wait", "-n", name, "serviceaccount/default", "--for=create", "--timeout=100s")
    cluster.wait(lambda: not cluster.kubectl("get", "pods", "-n", name, "--as=tenant", check=False).returncode)
    async with cluster.session(user="tenant") as session:
        tenant = Tenant(Api(session), api, name)
        await until(lambda: tenant.refusal(Case(pod(grace=MONTH), [FORCE])))
        await until(lambda: tenant.refusal(Case(pod(), [evict(0)])))
        yield tenant
    await api.request("DELETE", pods_in(name), {"gracePeriodSeconds": 0})
    cluster.kubectl("delete", "namespace", name, "--wait=false")


@pytest.mark.parametrize("mesh", MESHES)
async def test_the_default_admits_the_requests_of_common_tools(tenant: Tenant, mesh: str) -> None:
    refusals = {
        title: await tenant.refusal(Case(case.spec | MESHES[mesh](case.spec), case.steps))
        for title, case in HONEST.items()
    }

    assert [title for title, refusal in refusals.items() if refusal] == []


@pytest.mark.parametrize("level", ["", STRICT], ids=["default", STRICT])
async def test_which_ways_to_a_free_pod_work(tenant: Tenant, level: str) -> None:
    working = {
        (title, end)
        for title, case in (CLOSED_AT_BOTH_LEVELS | CLOSED_IF_STRICT).items()
        for end, step in FORCED_ENDS.items()
        if not await tenant.refusal(case, step)
    }

    open_by_default = {(title, end) for title in CLOSED_IF_STRICT for end in ("DELETE", "deletecollection")}
    assert working == (set() if level == STRICT else open_by_default)


@pytest.mark.parametrize("level", [STRICT])
async def test_strict_says_what_to_do_and_admits_it(tenant: Tenant) -> None:
    label = f"{DELETION_POLICY_LABEL}={STRICT}"
    assert mentions(await tenant.refusal(Case(pod(), [FORCE])), label, "kubectl delete --now")
    assert mentions(await tenant.refusal(Case(pod(grace=0))), label, f"spec.{GRACE}")

    admitted = {
        "a grace period of 1": Case(pod(HOOK, grace=1), [delete()]),
        "kubectl delete --now": Case(pod(HOOK), [delete(MONTH), delete(1)]),
        "a collection": Case(pod(), [delete_collection()]),
        "an eviction": Case(pod(), [evict()]),
        "a pod without a node": Case(pod(nodeName=""), [FORCE]),
        "a finished pod": Case(pod(restartPolicy="Never"), [report("Succeeded", terminated={"exitCode": 0}), FORCE]),
        "an administrator": Case(pod(HOOK), [FORCE._replace(is_by_tenant=False)]),
    }
    assert [title for title, case in admitted.items() if await tenant.refusal(case)] == []


async def test_the_default_says_what_to_do_and_admits_it(tenant: Tenant) -> None:
    overflowing = pod({}, {}, grace=2**62)

    assert mentions(await tenant.refusal(Case(overflowing, [FORCE])), "30 minutes", "kubectl delete --now")
    assert await tenant.refusal(Case(overflowing, [delete(), delete(1)])) == ""


async def test_the_owner_of_a_terminating_pod_is_sent_to_an_administrator(tenant: Tenant) -> None:
    """The pod is still there after `kubectl delete --now`, so that advice wouldn't help."""
    message = await tenant.refusal(Case(pod(grace=MONTH), [delete(), delete(1), FORCE]))

    assert mentions(message, "terminating", "administrator")
    assert "--now" not in message
