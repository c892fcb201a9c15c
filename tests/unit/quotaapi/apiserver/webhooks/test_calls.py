"""The mutating plugin against webhooks that are hostile or unusual, with real TLS."""

import asyncio
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.attributes import CreateAttributes
from admission.policy.expression import Runtime
from admission.policy.registration.configuration_source import MUTATING_WEBHOOKS, Changed
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.group import GROUP
from apis.meta import trace
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.manifest_folder import ManifestSource
from quotaapi.apiserver.auth.stand_alone import AllowAuthenticated
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.webhooks.caller import WebhookCaller
from quotaapi.apiserver.webhooks.configured import ConfiguredWebhooks
from quotaapi.apiserver.webhooks.https_client import MAX_RESPONSE_BYTES, WebhookClient
from quotaapi.apiserver.webhooks.plugins import MutatingAdmissionWebhook
from quotaapi.apiserver.webhooks.review import CallError, parse_response
from tests.helpers.fakes.webhooks import RawResponse, WebhookServer, allow, configuration, mutate, silent
from tests.helpers.objects.builders import a_shoot

NAME = "a.example.com"


class Admitting(ManifestSource):
    """A plugin that takes webhooks unchecked, like those that an old release of Kubernetes has stored."""

    def __init__(self, caller: WebhookCaller) -> None:
        super().__init__()
        webhooks = ConfiguredWebhooks(
            GROUP, MUTATING_WEBHOOKS, self, self, Runtime(AllowAuthenticated(), caller.offload)
        )
        self._plugin = MutatingAdmissionWebhook(webhooks, caller, ())

    def follow(self, kind: str, changed: Changed) -> None:
        assert kind == MUTATING_WEBHOOKS
        self._load = changed

    async def __call__(self, *webhooks: Object, dry_run: bool = False) -> None:
        if webhooks:
            self._load([configuration("Mutating", "test", *webhooks)])
        await self._plugin.admit(
            CreateAttributes(SHOOT, "garden-dev", "shoot", UserInfo("u"), a_shoot(), dry_run=dry_run)
        )


@pytest.fixture
def hooks(tmp_path) -> Iterator[WebhookServer]:
    with WebhookServer(tmp_path, ("hook.policy.svc",)) as running:
        yield running


@pytest.fixture
async def admit(hooks) -> AsyncIterator[Admitting]:
    del hooks  # outlives the client
    client = WebhookClient()
    yield Admitting(WebhookCaller(client, ThreadOffload(), max_calls=1))
    await client.close()


async def test_requests_are_refused_until_the_webhooks_are_known(admit) -> None:
    with pytest.raises(StatusError) as refused:
        await admit()

    assert (refused.value.code, refused.value.reason) == (503, "ServiceUnavailable")


async def test_a_service_needs_a_certificate_for_its_name(admit, hooks, monkeypatch) -> None:
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _host, *more: resolve("127.0.0.1", *more))

    def behind(name: str) -> Any:
        service = {"namespace": "policy", "name": name, "port": hooks.server_port, "path": f"/{NAME}"}
        return hooks.webhook(NAME, allow(), clientConfig={"service": service, "caBundle": hooks.ca_bundle})

    await admit(behind("hook"))
    with pytest.raises(StatusError, match=r"not valid for 'other\.policy\.svc'"):
        await admit(behind("other"))

    assert [call.target for call in hooks.calls] == [f"/{NAME}?timeout=10s"]


@pytest.mark.parametrize(("bundle", "fault"), [("", "certificate verify failed"), ("AAAA", "caBundle")])
async def test_an_open_connection_is_not_used_with_another_bundle(admit, hooks, bundle, fault) -> None:
    webhook = hooks.webhook(NAME, allow())
    await admit(webhook)
    webhook["clientConfig"]["caBundle"] = bundle

    with pytest.raises(StatusError, match=fault):
        await admit(webhook)


async def test_a_response_has_a_size_limit(admit, hooks) -> None:
    with pytest.raises(StatusError, match=f"{MAX_RESPONSE_BYTES} bytes"):
        await admit(hooks.webhook(NAME, lambda _: RawResponse(b" " * (MAX_RESPONSE_BYTES + 1)), timeoutSeconds=30))


async def test_a_flood_does_not_get_past_a_webhook_that_fails_open(admit, hooks) -> None:
    async with asyncio.TaskGroup() as tasks:
        first = tasks.create_task(admit(hooks.webhook(NAME, silent, failurePolicy="Ignore", timeoutSeconds=30)))
        await asyncio.to_thread(hooks.wait_for_calls, 1)

        with pytest.raises(StatusError, match=NAME) as refused:
            await admit()
        first.cancel()

    assert (refused.value.code, refused.value.reason) == (429, "TooManyRequests")
    await admit(hooks.webhook(NAME, allow()))


@pytest.mark.parametrize(
    ("fields", "fault"),
    [
        ({"sideEffects": "Unknown"}, "does not support dry run"),
        ({"objectSelector": {"matchExpressions": [{"key": "a", "operator": "Like"}]}}, "Like"),
    ],
)
async def test_a_legacy_webhook_is_not_called_and_not_ignored(admit, hooks, fields, fault) -> None:
    with pytest.raises(StatusError, match=fault):
        await admit(hooks.webhook(NAME, allow(), failurePolicy="Ignore", **fields), dry_run=True)

    assert not hooks.calls


@pytest.mark.parametrize(
    ("path", "value", "code"),
    [("/metadata/namespace", "other", 400), ("/spec/cloud/aws/workers/0/autoScalerMax", "many", 422), ("", [], 500)],
)
async def test_a_patch_must_leave_the_same_shoot(admit, hooks, path, value, code) -> None:
    patch = mutate({"op": "replace", "path": path, "value": value})

    with pytest.raises(StatusError) as refusal:
        await admit(hooks.webhook(NAME, patch, failurePolicy="Ignore"))

    assert refusal.value.code == code


@pytest.mark.parametrize("records_body", [False, True])
async def test_the_audit_log_has_a_patch_only_if_it_has_objects(admit, hooks, records_body) -> None:
    noted = trace.begin(float)
    noted.annotations = {}
    noted.records_body = records_body

    await admit(hooks.webhook(NAME, mutate({"op": "add", "path": "/spec/note", "value": "private"})))

    assert ("private" in str(noted.annotations)) == records_body


SCALARS = st.sampled_from([None, True, False, -1, 200, 403, 10**9, 1.5, "", "é", "JSONPatch", "W10=", "e30=", "WzFd"])
VALUES = (
    SCALARS | st.lists(SCALARS, max_size=2) | st.dictionaries(st.sampled_from(["causes", "retryAfterSeconds"]), SCALARS)
)
STATUSES = st.dictionaries(st.sampled_from(["code", "reason", "message", "details"]), VALUES)
FIELDS = st.sampled_from(["allowed", "status", "patch", "patchType", "warnings", "auditAnnotations"])


@given(st.booleans(), st.dictionaries(FIELDS, VALUES | STATUSES, max_size=2), st.sampled_from(["v1", "v1beta1"]))
def test_any_response_is_a_verdict_or_a_failed_call(allowed, fields, version) -> None:
    sent = {"apiVersion": f"admission.k8s.io/{version}", "kind": "AdmissionReview", "request": {"uid": "u"}}
    response = {"uid": "u", "allowed": allowed, **fields}

    with suppress(CallError):
        denial = parse_response(codec.encode({**sent, "response": response}), sent, NAME, mutating=True).denial

        assert (denial is None) == (response["allowed"] is True)
        assert denial is None or 400 <= denial.code <= 999
