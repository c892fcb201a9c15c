"""How long decisions of the cluster hold, and what is asked."""

import asyncio
from collections.abc import Mapping
from contextlib import nullcontext
from typing import Any
from unittest.mock import AsyncMock

import pytest
from multidict import CIMultiDict

from admission.cluster_lookups import NamespacePhase
from apis.group import GARDEN_V1BETA1
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from quotaapi.apiserver.admission_sources.namespaces import ClusterNamespaces
from quotaapi.apiserver.auth.interface import Credentials
from quotaapi.apiserver.auth.subject_access_review import (
    CACHED_DECISIONS,
    ClusterReferenceChecker,
    SubjectAccessReviewAuthorizer,
)
from quotaapi.apiserver.auth.token_review import TokenReviewAuthenticator
from quotaapi.apiserver.endpoints.request.request_info import parse
from quotaapi.kube.availability import TOLERATED_FAILURES, KubeApiserverHealth, MonitoredKubeApi
from quotaapi.kube.errors import KubeUnavailable, error_of
from quotaapi.kube.kube_api import ClusterUnavailable, KubeResponse
from tests.helpers.fakes.clock import Clock

ALICE = UserInfo("alice", ("dev",))

UNUSED: Any = None
"""The client of an informer that never runs."""


class KubeApi(MonitoredKubeApi):
    """The real `KubeApi` on a client with an answer of the test's."""

    def __init__(self, status: Mapping[str, Any] | None = None, *, code: int = 201) -> None:
        client: Any = self
        super().__init__(client, KubeApiserverHealth())
        self.answer = KubeResponse(code, {"status": status})
        self.asked: list[Any] = []

    async def request(self, _method: str, path: str, body: Any = None, **_: Any) -> KubeResponse:
        self.asked.append(body["spec"] if body else path)
        if self.answer.status >= 400:
            raise error_of(self.answer)
        return self.answer


@pytest.mark.parametrize("code", [201, 403, 404, 500])
async def test_a_review_without_an_answer_is_a_503_and_only_an_outage_extends_decisions(code) -> None:
    with pytest.raises(StatusError) as raised:
        await KubeApi(code=code).review("/reviews", {"spec": {}})

    assert raised.value.code == 503
    assert isinstance(raised.value, ClusterUnavailable) == (code == 500)


@pytest.mark.parametrize(
    ("method", "error", "stays_ready"),
    [
        ("POST", KubeUnavailable("no response", response_lost=True), True),
        ("POST", error_of(KubeResponse(504, {})), True),
        ("POST", KubeUnavailable("no connection"), False),
        ("GET", KubeUnavailable("no response", response_lost=True), False),
    ],
)
async def test_a_review_that_is_merely_slow_leaves_the_server_ready(method, error, stays_ready) -> None:
    health = KubeApiserverHealth()
    health.succeeded()
    client = AsyncMock()
    client.request.side_effect = error
    api = MonitoredKubeApi(client, health)

    for _ in range(TOLERATED_FAILURES):
        with pytest.raises(ClusterUnavailable):
            await (api.review("/reviews", {}) if method == "POST" else api.find("/object"))

    assert (health.check() == "") is stays_ready


async def test_an_object_that_may_not_be_read_is_not_taken_for_missing() -> None:
    with pytest.raises(StatusError) as raised:
        await KubeApi(code=403).find("/api/v1/namespaces/ns")

    assert raised.value.code == 503


@pytest.mark.parametrize("allowed", [True, False])
async def test_allowed_and_denied_decisions_are_cached_for_ten_seconds(allowed) -> None:
    asker = KubeApi({"allowed": allowed})
    clock = Clock()
    info = parse("GET", "/apis", GARDEN_V1BETA1)
    found = []
    async with asyncio.TaskGroup() as tasks:
        authorizer = SubjectAccessReviewAuthorizer(asker, monotonic=clock, spawn=tasks.create_task)
        for clock.now in (0.0, 9.9, 10.0):
            decision = await authorizer.authorize(ALICE, info)
            found.append((len(asker.asked), decision.allowed))

    assert found == [(1, allowed), (1, allowed), (2, allowed)]


async def test_fewer_decisions_are_cached_if_their_names_are_long() -> None:
    asker = KubeApi({"allowed": False})
    paths = [f"/{number}{'x' * 9_000}" for number in range(CACHED_DECISIONS // 8)]
    async with asyncio.TaskGroup() as tasks:
        authorizer = SubjectAccessReviewAuthorizer(asker, monotonic=Clock(), spawn=tasks.create_task)
        for path in (*paths, paths[-1], paths[0]):
            await authorizer.authorize(ALICE, parse("GET", path, GARDEN_V1BETA1))

    assert len(asker.asked) == len(paths) + 1


async def test_a_token_that_is_not_utf_8_is_a_401_without_a_review() -> None:
    asker = KubeApi({"authenticated": True, "user": {"username": "bot"}})
    async with asyncio.TaskGroup() as tasks:
        authenticator = TokenReviewAuthenticator(asker, monotonic=Clock(), spawn=tasks.create_task)
        with pytest.raises(StatusError) as caught:
            await authenticator.authenticate(bearer("\udcff"))

    assert (caught.value.code, asker.asked) == (401, [])


@pytest.mark.parametrize("user", [{"username": "bot"}, None])
async def test_accepted_and_rejected_tokens_are_cached_for_ten_seconds(user) -> None:
    asker = KubeApi({"authenticated": user is not None, "user": user})
    clock = Clock()
    times = []
    async with asyncio.TaskGroup() as tasks:
        tokens = TokenReviewAuthenticator(asker, monotonic=clock, spawn=tasks.create_task)
        for clock.now in (0.0, 9.9, 10.0):
            with nullcontext() if user else pytest.raises(StatusError, match="Unauthorized"):
                await tokens.authenticate(bearer("t"))
            times.append(len(asker.asked))

    assert times == [1, 1, 2]


def bearer(token: str) -> Credentials:
    return Credentials(CIMultiDict({"Authorization": f"Bearer {token}"}))


async def test_a_review_that_is_both_allowed_and_denied_is_denied() -> None:
    asker = KubeApi({"allowed": True, "denied": True, "reason": "no"})
    async with asyncio.TaskGroup() as tasks:
        authorizer = SubjectAccessReviewAuthorizer(asker, monotonic=Clock(), spawn=tasks.create_task)
        decision = await authorizer.authorize(ALICE, parse("GET", "/apis", GARDEN_V1BETA1))

    assert (decision.allowed, decision.reason) == (False, "no")


async def test_a_very_long_review_is_not_cached() -> None:
    asker = KubeApi({"allowed": True})
    info = parse("GET", "/" + "x" * 10_001, GARDEN_V1BETA1)
    async with asyncio.TaskGroup() as tasks:
        authorizer = SubjectAccessReviewAuthorizer(asker, monotonic=Clock(), spawn=tasks.create_task)
        for _ in range(2):
            await authorizer.authorize(ALICE, info)

    assert len(asker.asked) == 2


@pytest.mark.parametrize("name", ["..", "a/b", "a?b", "", "A"])
async def test_an_invalid_name_never_becomes_part_of_a_path(name) -> None:
    asker = KubeApi(code=200)
    async with asyncio.TaskGroup() as tasks:
        authorizer = SubjectAccessReviewAuthorizer(asker, monotonic=Clock(), spawn=tasks.create_task)
        namespaces = ClusterNamespaces(UNUSED, asker, monotonic=Clock(), spawn=tasks.create_task)
        checker = ClusterReferenceChecker(authorizer, asker, monotonic=Clock(), spawn=tasks.create_task)
        exists = await checker.secret_exists("ns", name)
        phase = await namespaces.phase(name)

    assert (exists, phase, asker.asked) == (False, None, [])


@pytest.mark.parametrize("code", [400, 401, 403, 429, 500, 503])
async def test_only_a_403_skips_the_check_of_a_secret(code: int) -> None:
    asker = KubeApi(code=code)
    timing: dict[str, Any] = {"monotonic": Clock(), "spawn": UNUSED}
    checker = ClusterReferenceChecker(SubjectAccessReviewAuthorizer(asker, **timing), asker, **timing)

    with nullcontext() if code == 403 else pytest.raises(StatusError):
        assert await checker.secret_exists("ns", "account") is None


async def test_a_cached_answer_about_a_secret_lasts_ten_seconds() -> None:
    asker = KubeApi(code=200)
    now = [0.0]
    async with asyncio.TaskGroup() as tasks:
        timing: dict[str, Any] = {"monotonic": lambda: now[0], "spawn": tasks.create_task}
        checker = ClusterReferenceChecker(SubjectAccessReviewAuthorizer(asker, **timing), asker, **timing)
        assert await checker.secret_exists("ns", "account", cached=True)
        asker.answer = KubeResponse(404, {})

        assert await checker.secret_exists("ns", "account", cached=True)
        assert len(asker.asked) == 1
        assert not await checker.secret_exists("ns", "account")
        now[0] = 10.0
        assert not await checker.secret_exists("ns", "account", cached=True)


def a_namespace(name: str, *, terminating: bool = False) -> dict[str, Any]:
    metadata = {"name": name} | ({"deletionTimestamp": "t"} if terminating else {})
    return {"metadata": metadata}


async def test_an_active_namespace_that_recently_terminated_is_looked_up() -> None:
    asker = KubeApi(code=200)
    clock = Clock()
    asker.answer = KubeResponse(200, a_namespace("ns"))
    async with asyncio.TaskGroup() as tasks:
        namespaces = ClusterNamespaces(UNUSED, asker, monotonic=clock, spawn=tasks.create_task)
        namespaces.informer.put(a_namespace("ns"))
        known = await namespaces.phase("ns")
        namespaces.informer.put(a_namespace("ns", terminating=True))
        ending = await namespaces.phase("ns")
        namespaces.informer.remove(a_namespace("ns"))
        namespaces.informer.put(a_namespace("ns"))
        doubted = await namespaces.phase("ns"), len(asker.asked)
        clock.now = 31.0
        believed = await namespaces.phase("ns"), len(asker.asked)

    assert (known, ending) == (NamespacePhase.ACTIVE, NamespacePhase.TERMINATING)
    assert (doubted, believed) == ((NamespacePhase.ACTIVE, 1), (NamespacePhase.ACTIVE, 1))


@pytest.mark.parametrize("value", [None, "true"])
async def test_a_namespace_s_annotation_is_read_from_the_cache_or_looked_up(value) -> None:
    asker = KubeApi(code=200)
    found = a_namespace("followed")
    if value is not None:
        found["metadata"]["annotations"] = {"key": value}
    asker.answer = KubeResponse(200, found)
    async with asyncio.TaskGroup() as tasks:
        namespaces = ClusterNamespaces(UNUSED, asker, monotonic=Clock(), spawn=tasks.create_task)
        namespaces.informer.put(found)
        answers = [await namespaces.annotation(name, "key") for name in ("followed", "looked-up")]

    assert (answers, len(asker.asked)) == ([value, value], 1)


async def test_a_missing_namespace_has_no_annotations() -> None:
    async with asyncio.TaskGroup() as tasks:
        namespaces = ClusterNamespaces(UNUSED, KubeApi(code=404), monotonic=Clock(), spawn=tasks.create_task)
        assert await namespaces.annotation("nowhere", "key") is None


class StalledKubeApi(KubeApi):
    """Answers only reviews of Alice until `resumed` is set."""

    def __init__(self) -> None:
        super().__init__({"allowed": True})
        self.resumed = asyncio.Event()

    async def request(self, _method: str, path: str, body: Any = None, **_: Any) -> KubeResponse:
        answer = await super().request(_method, path, body)
        if body["spec"].get("user") != ALICE.name:
            await self.resumed.wait()
        return answer


@pytest.mark.parametrize("varied", ["name", "account", "token"])
async def test_abandoned_requests_leave_few_reviews_ahead_of_other_users(varied) -> None:
    asker = StalledKubeApi()
    async with asyncio.TaskGroup() as tasks:
        authorizer = SubjectAccessReviewAuthorizer(asker, monotonic=Clock(), spawn=tasks.create_task)
        authenticator = TokenReviewAuthenticator(asker, monotonic=Clock(), spawn=tasks.create_task)

        async def send(text: str) -> object:
            if varied == "token":
                return await authenticator.authenticate(bearer(text))
            account, name = (text, "quota") if varied == "account" else ("default", text)
            user = UserInfo(f"system:serviceaccount:shop:{account}")
            return await authorizer.may(user, "get", "", "quotas", "shop", name)

        for number in range(200):
            request = tasks.create_task(send(str(number)))
            await asyncio.sleep(0)
            request.cancel()
        assert await authorizer.may(ALICE, "get", "", "quotas", "dev", "quota")
        asker.resumed.set()

    assert len(asker.asked) < 20
