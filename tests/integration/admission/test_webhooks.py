"""Webhooks together with quotas and lifetimes. `tests/conformance/admission` compares the rest with kube-apiserver."""

import asyncio
import threading
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator

import aiohttp
import pytest

from admission.plugins.created_by import CREATED_BY
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.values import Object
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.fakes.webhooks import WAIT_SECONDS, WebhookServer, allow, configuration, deny, mutate, rule
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_request, a_shoot, a_worker, an_object
from tests.helpers.server.admission_folder import AdmissionFolder, wait_for_metric
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

WORKER = "/spec/cloud/aws/workers/0"
SHOOTS = "namespaces/garden-dev/shoots"
IN_FLIGHT = 20


@pytest.fixture(scope="module")
def folder(tmp_path_factory) -> AdmissionFolder:
    return AdmissionFolder(tmp_path_factory.mktemp("admission"))


@pytest.fixture(scope="module")
def server(module_etcd_url, folder, tmp_path_factory) -> Iterator[ServerProcess]:
    directory = tmp_path_factory.mktemp("server")
    tokens = directory / "tokens.csv"
    tokens.touch(0o600)
    tokens.write_text("secret,developer,developer\n")
    options = (f"--token-auth-file={tokens}", f"--max-mutating-requests-inflight={IN_FLIGHT}", *folder.arguments)
    with ServerProcess(directory / "data", etcd_servers=module_etcd_url, arguments=options) as process:
        yield process


@pytest.fixture
async def user_api(server) -> AsyncIterator[Api]:
    """A client to which the in-flight limit applies."""
    connector = aiohttp.TCPConnector(ssl=server.ssl_context(admin=False), limit=0)
    headers = {"Authorization": "Bearer secret"}
    async with aiohttp.ClientSession(server.url, connector=connector, headers=headers) as session:
        yield Api(session)


@pytest.fixture
def hooks(tmp_path) -> Iterator[WebhookServer]:
    with WebhookServer(tmp_path) as running:
        yield running


@pytest.fixture
async def configure(api, server, folder) -> AsyncIterator[Callable[..., None]]:
    await api.have(a_profile(), a_quota(metrics={"cpu": "40"}, days=7), a_binding(quotas=["quota"]))
    yield lambda phase, *webhooks: folder.load(server, configuration(phase, "test", *webhooks))
    folder.load(server)


def add(path: str, value: object) -> Object:
    return {"op": "add", "path": path, "value": value}


async def test_the_patched_shoot_is_charged_and_reviewed(api, hooks, configure) -> None:
    configure("Mutating", hooks.webhook("a.example.com", mutate(add(f"{WORKER}/autoScalerMax", 15))))
    second = a_shoot(name="second")

    await api.have(a_shoot())
    dry_run = await api.create(second, dry_run=True)
    review = await api.create(an_object("QuotaReview", name="r", namespace="garden-dev", spec={"shoot": second}))

    assert await api.used("garden-trial", "quota") == {"cpu": "30"}
    assert "requested: cpu=30" in dry_run.message
    assert review.body["status"]["reason"] == dry_run.message
    assert [call.review["request"]["dryRun"] for call in hooks.calls] == [False, True, True]


async def test_a_shoot_is_stored_and_reviewed_under_the_name_that_a_webhook_gives(api, hooks, configure) -> None:
    configure("Mutating", hooks.webhook("a.example.com", mutate(add("/metadata/name", "given"))))

    await api.have(a_shoot())
    review = await api.create(an_object("QuotaReview", name="r", namespace="garden-dev", spec={"shoot": a_shoot()}))

    assert review.body["status"]["reason"].endswith('"given" already exists')
    assert (await api.get("Shoot", "garden-dev", "given")).status == 200
    assert await api.used("garden-trial", "quota") == {"cpu": "2"}


async def test_even_a_reinvoked_webhook_cannot_change_what_the_server_sets(user_api, hooks, configure) -> None:
    forged = mutate(
        add("/metadata/annotations", {CREATED_BY: "mallory"}),
        add("/metadata/creationTimestamp", "2999-01-01T00:00:00Z"),
        add("/metadata/deletionTimestamp", "2999-01-01T00:00:00Z"),
        add("/metadata/uid", "mallory"),
        add("/status", {"note": "mallory"}),
    )
    configure("Mutating", hooks.webhook("a.example.com", forged, reinvocationPolicy="IfNeeded"))

    shoot = (await user_api.create(a_shoot())).body

    assert len(hooks.calls) == 2
    assert shoot["metadata"]["annotations"].keys() == {CREATED_BY, EXPIRATION}
    assert "mallory" not in str(shoot)
    assert "2999-01-" not in str(shoot)


async def test_a_webhook_may_complete_an_invalid_shoot_and_owns_no_fields(api, hooks, configure) -> None:
    patch = mutate(
        add(f"{WORKER}/name", "a"), add("/spec/cloud/aws/workers/1/name", "b"), add("/metadata/labels", {"team": "x"})
    )
    configure("Mutating", hooks.webhook("a.example.com", patch))
    workers = [a_worker() for _ in range(3)]
    del workers[0]["name"]

    created = await api.create(a_shoot(workers=workers))

    assert created.status == 201
    assert created.body["metadata"]["labels"] == {"team": "x"}
    assert "f:labels" not in str(created.body["metadata"]["managedFields"])


async def test_a_webhook_sees_an_approval_but_cannot_change_the_grant(api, hooks, configure) -> None:
    await api.have(
        a_quota(name="each", scope="project"),
        a_binding(name="other", quotas=["each"]),
        a_request(quota="each", metrics={"cpu": "2"}),
    )
    more = mutate(add("/status/granted/metrics/cpu", "1000"), add("/spec/metrics/cpu", "1000"))
    configure("Mutating", hooks.webhook("a.example.com", more, rules=[rule("quotarequests/approval")]))

    granted = await api.request("PUT", "namespaces/garden-dev/quotarequests/request/approval", {"decision": "Grant"})

    assert (granted.status, len(hooks.calls)) == (200, 1), granted
    assert granted.body["status"]["granted"]["metrics"] == granted.body["spec"]["metrics"] == {"cpu": "2"}


async def test_warnings_arrive_with_a_refusal_and_with_a_long_collection(api, server, hooks, configure) -> None:
    large = a_shoot()
    large["metadata"]["annotations"] = {"filler": "x" * 200_000}
    await api.have(large)
    configure(
        "Validating",
        hooks.webhook("warns.example.com", allow(warnings=["careful"])),
        hooks.webhook("denies.example.com", deny("no", code=403), rules=[rule("shoots", operations=("CREATE",))]),
    )

    responses = [server.request("POST", SHOOTS, a_shoot(name="b")), server.request("DELETE", SHOOTS)]

    assert [response.status_code for response in responses] == [403, 200]
    assert {response.headers["Warning"] for response in responses} == {'299 - "careful"'}
    labels = 'error_type="no_error",name="denies.example.com",operation="CREATE",rejection_code="403",type="validating"'
    wait_for_metric(server, f"apiserver_admission_webhook_rejection_count{{{labels}}}", 1)


async def test_concurrent_patches_of_one_shoot_all_pass_a_webhook(api, server, hooks, configure) -> None:
    await api.have(a_shoot())
    configure("Validating", hooks.webhook("a.example.com", allow(), timeoutSeconds=30))
    patches = [{"metadata": {"labels": {f"l{n}": "x"}}} for n in range(20)]

    await asyncio.gather(*(api.patch("Shoot", "garden-dev", "shoot", patch) for patch in patches))

    assert len((await api.get("Shoot", "garden-dev", "shoot")).body["metadata"]["labels"]) == 20
    wait_for_metric(server, "quotaapi_etcd_failed_compares_total", 0)


async def test_only_its_own_requests_wait_for_a_silent_webhook(user_api, server, etcd_url, hooks, configure) -> None:
    """They are twice the in-flight limit, and write the very quota and binding that the others need."""
    released = threading.Event()
    held = {"labels": {"held": "yes"}}

    def hold(request: Object) -> Object:
        return {"allowed": released.wait(WAIT_SECONDS) and not request["name"].endswith("0")}

    selected = {"rules": [rule("*")], "objectSelector": {"matchLabels": held["labels"]}}
    configure("Validating", hooks.webhook("a.example.com", hold, timeoutSeconds=30, **selected))
    shoots = [a_shoot(name=f"held-{n}") for n in range(2 * IN_FLIGHT)]
    writes = [
        user_api.patch("Quota", "garden-trial", "quota", {"metadata": held}),
        user_api.patch("CrossSecretBinding", "garden-dev", "binding", {"metadata": held}),
        *(user_api.create({**shoot, "metadata": shoot["metadata"] | held}) for shoot in shoots),
    ]
    waiting = []
    async with asyncio.TaskGroup() as tasks:
        for write in writes:
            waiting.append(tasks.create_task(write))
            if len(waiting) % (IN_FLIGHT // 2) == 2:
                await asyncio.to_thread(hooks.wait_for_calls, len(waiting))

        await user_api.have(*(a_shoot(name=f"free-{n}") for n in range(5)))

        assert await user_api.used("garden-trial", "quota") == {"cpu": "10"}
        assert not any(task.done() for task in waiting)
        released.set()

    assert Counter(task.result().status for task in waiting) == {200: 2, 201: 15, 400: 4, 403: 21}
    assert len(hooks.calls) == len(writes)
    wait_for_metric(server, "quotaapi_etcd_failed_compares_total", 0)
    assert_exact(etcd_url)


async def test_a_webhook_that_blocks_the_garbage_collector_is_reported(api, server, hooks, configure) -> None:
    other_deleted = threading.Event()

    def block(request: Object) -> Object:
        if request["name"] == "blocked" and not other_deleted.is_set():
            return {"allowed": not other_deleted.wait(WAIT_SECONDS)}
        other_deleted.set()
        return {"allowed": True}

    deletes = [rule("shoots", operations=("DELETE",))]
    configure("Mutating", hooks.webhook("a.example.com", block, rules=deletes, timeoutSeconds=30))

    for calls, name in enumerate(("blocked", "other"), 1):
        shoot = a_shoot(name=name)
        owner = {"apiVersion": shoot["apiVersion"], "kind": "Shoot", "name": "gone", "uid": "gone"}
        shoot["metadata"]["ownerReferences"] = [owner]
        await api.have(shoot)
        hooks.wait_for_calls(calls)

    user = "system:quotaapi:garbage-collector"
    wait_for_metric(server, f'quotaapi_controller_admission_refusals_total{{user="{user}"}}', 1)
    assert f'{user}: DELETE of Shoot garden-dev/blocked: admission webhook "a.example.com" denied' in server.log()
