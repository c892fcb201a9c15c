"""A fake kube-apiserver with just the features that a meter needs.

It has in-memory objects, lists, watches and validating webhooks.

The tests in `tests/helpers/meter/metering_suite.py` also run against a real kube-apiserver, in
`tests/e2e/meter/test_shared_suites.py`. That keeps this fake accurate, so don't add behaviour here that those tests
don't cover.

The fake has no authentication, validation, defaulting, pagination, finalizers or grace periods. It ignores
`matchConditions`, so webhooks are called more often than by a real kube-apiserver.
"""

import asyncio
import ssl
from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

import aiohttp
from aiohttp import web

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.patch.patches import merge
from apis.meta.types.selectors import FieldSelector, LabelSelector
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from tests.helpers.network.pki import Authority
from tests.helpers.network.ports import reserved_port
from tests.helpers.server.aggregated import kubeconfig

WEBHOOKS = "validatingwebhookconfigurations"
_SELECTABLE = ("metadata.name", "status.phase")


class Served(NamedTuple):
    api_version: str
    kind: str
    namespaced: bool = True


RESOURCES = {
    "configmaps": Served("v1", "ConfigMap"),
    "events": Served("v1", "Event"),
    "namespaces": Served("v1", "Namespace", namespaced=False),
    "nodes": Served("v1", "Node", namespaced=False),
    "persistentvolumeclaims": Served("v1", "PersistentVolumeClaim"),
    "persistentvolumes": Served("v1", "PersistentVolume", namespaced=False),
    "pods": Served("v1", "Pod"),
    "secrets": Served("v1", "Secret"),
    "serviceaccounts": Served("v1", "ServiceAccount"),
    WEBHOOKS: Served("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", namespaced=False),
}


class Key(NamedTuple):
    """Identifies an object or a collection. An empty name means all objects, and an empty namespace all namespaces."""

    plural: str
    namespace: str = ""
    name: str = ""

    def covers(self, other: Key) -> bool:
        return all(own in ("", theirs) for own, theirs in zip(self, other, strict=True))


@dataclass
class Failure(Exception):
    code: int
    reason: str
    message: str


class FakeKubeApiserver:
    """A fake kube-apiserver that runs in the test's event loop for the duration of the `serving` context."""

    def __init__(self, directory: Path) -> None:
        self._authority = Authority(directory, "kube-ca")
        self._port = reserved_port(self)
        self.url = f"https://127.0.0.1:{self._port}"
        self.kubeconfig = kubeconfig(directory, self, self._authority)
        self._objects: dict[Key, Object] = {}
        self._events: list[tuple[Key, str, Object, Object]] = []
        """All watch events so far, with the old and the new object. The event at index n has resourceVersion n + 1."""
        self._changed = asyncio.Event()
        system = Key("namespaces", name="kube-system")
        self._store(system, "ADDED", _completed(system, {"metadata": {}}, None))

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[aiohttp.ClientSession]:
        """Runs the server, and yields a client session for it."""
        pair = self._authority.server("kube")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pair.cert, pair.key)
        server = web.Server(self._handle, handler_cancellation=True)
        runner = web.ServerRunner(server, shutdown_timeout=1)
        await runner.setup()
        try:
            await web.TCPSite(runner, "127.0.0.1", self._port, ssl_context=tls).start()
            trust = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=self._authority.path))
            async with aiohttp.ClientSession(self.url, connector=trust) as session:
                yield session
        finally:
            await runner.cleanup()

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path == "/api/v1":
            return _json({"kind": "APIResourceList", "resources": _core_resources()})
        try:
            key, subresource = _parse(request.path)
            if request.method != "GET":
                return await self._write(request, key, subresource)
            if key.name:
                return _json(self._get(key))
            fields = FieldSelector.parse(request.query.get("fieldSelector", ""), _SELECTABLE)
            return await self._watch(request, key, fields) if "watch" in request.query else self._list(key, fields)
        except Failure as failure:
            status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", **vars(failure)}
            return _json(status, failure.code)

    def _get(self, key: Key) -> Object:
        if key not in self._objects:
            raise Failure(404, "NotFound", f'{key.plural} "{key.name}" not found')
        return self._objects[key]

    def _list(self, selection: Key, fields: FieldSelector) -> web.Response:
        served = RESOURCES[selection.plural]
        items = [
            {field: value for field, value in obj.items() if field not in ("apiVersion", "kind")}
            for key, obj in self._objects.items()
            if selection.covers(key) and _has_fields(obj, fields)
        ]
        head = {"apiVersion": served.api_version, "kind": f"{served.kind}List"}
        return _json(head | {"metadata": {"resourceVersion": str(len(self._events))}, "items": items})

    async def _watch(self, request: web.BaseRequest, selection: Key, fields: FieldSelector) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        position = int(request.query["resourceVersion"])
        ends_at = asyncio.get_running_loop().time() + int(request.query["timeoutSeconds"])
        with suppress(TimeoutError):
            while True:
                async with asyncio.timeout_at(ends_at):
                    while position == len(self._events):
                        await self._changed.wait()
                key, event, old, obj = self._events[position]
                position += 1
                if selection.covers(key) and _has_fields(old, fields):
                    event = event if _has_fields(obj, fields) else "DELETED"
                    await response.write(encode({"type": event, "object": obj}) + b"\n")
        return response

    async def _write(self, request: web.BaseRequest, key: Key, subresource: str) -> web.Response:
        if request.method == "DELETE":
            return _json(self._store(key, "DELETED", self._get(key)))
        new: Object = decode_json(await request.read()).value
        old = None
        if request.method == "POST":
            key = key._replace(name=new["metadata"]["name"])
        elif key in self._objects or "apply-patch" not in request.content_type:
            old = self._get(key)
            new = merge(old, new) if request.method == "PATCH" else new
        new = _completed(key, new, old)
        dry_run = "dryRun" in request.query
        warnings = await self._admit(key, subresource, new, old, dry_run=dry_run)
        if old is None and key in self._objects:
            raise Failure(409, "AlreadyExists", f'{key.plural} "{key.name}" already exists')
        if old and _version(new) != _version(self._get(key)):
            raise Failure(409, "Conflict", "the object has been modified")
        if not dry_run and new != old:
            new = self._store(key, "MODIFIED" if old else "ADDED", new)
        response = _json(new, 200 if old else 201)
        for warning in warnings:
            response.headers.add("Warning", f"299 - {encode(warning).decode()}")
        return response

    def _store(self, key: Key, event: str, obj: Object) -> Object:
        obj = obj | {"metadata": obj["metadata"] | {"resourceVersion": str(len(self._events) + 1)}}
        old = self._objects.get(key, obj)
        self._objects[key] = obj
        if event == "DELETED":
            del self._objects[key]
        self._events.append((key, event, old, obj))
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()
        return obj

    async def _admit(self, key: Key, subresource: str, new: Object, old: Object | None, *, dry_run: bool) -> list[str]:
        """Calls all matching webhooks concurrently. Returns their warnings, or raises Failure."""
        group, _, version = new["apiVersion"].rpartition("/")
        request = {
            "uid": str(uuid4()),
            "kind": {"group": group, "version": version, "kind": new["kind"]},
            "resource": {"group": group, "version": version, "resource": key.plural},
            "subResource": subresource,
            "namespace": key.namespace,
            "name": key.name,
            "operation": "UPDATE" if old else "CREATE",
            "userInfo": {"username": "admin"},
            "object": new,
            "oldObject": old,
            "dryRun": dry_run,
        }
        calls = [
            _call(webhook, request)
            for key, configuration in self._objects.items()
            if key.plural == WEBHOOKS
            for webhook in configuration.get("webhooks", ())
            if self._matches(webhook, request)
        ]
        warnings = []
        for result in await asyncio.gather(*calls, return_exceptions=True):
            if isinstance(result, BaseException):
                raise result
            warnings += result
        return warnings

    def _matches(self, webhook: Object, request: Object) -> bool:
        resource = f"{request['resource']['resource']}/{request['subResource']}".rstrip("/")
        if not any(
            request["operation"] in rule["operations"]
            and request["resource"]["group"] in rule["apiGroups"]
            and resource in rule["resources"]
            for rule in webhook["rules"]
        ):
            return False
        labels = self._get(Key("namespaces", name=request["namespace"]))["metadata"]["labels"]
        return LabelSelector.of_object(webhook["namespaceSelector"]).matches(labels)


async def _call(webhook: Object, request: Object) -> list[str]:
    """Calls one webhook and returns its warnings. Raises Failure if the request is rejected."""
    client = webhook["clientConfig"]
    name = webhook["name"]
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if "caBundle" in client:
        tls.load_verify_locations(cadata=b64decode(client["caBundle"]).decode())
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    try:
        async with (
            asyncio.timeout(webhook.get("timeoutSeconds", 10)),
            aiohttp.ClientSession(raise_for_status=True) as session,
            session.post(client["url"], json=review, ssl=tls) as reply,
        ):
            response = (await reply.json())["response"]
    except (aiohttp.ClientError, TimeoutError) as error:
        if webhook.get("failurePolicy") == "Ignore":
            return []
        raise Failure(500, "InternalError", f'failed calling webhook "{name}": {error}') from None
    assert response["uid"] == request["uid"]
    if not response["allowed"]:
        status = response["status"]
        message = f'admission webhook "{name}" denied the request: {status["message"]}'
        raise Failure(status["code"], status["reason"], message)
    return list(response.get("warnings", ()))


def _parse(path: str) -> tuple[Key, str]:
    """Parses a request path into the key of an object or collection, and the subresource."""
    parts = path.split("/")[3 if path.startswith("/api/") else 4 :]
    namespace = ""
    if parts[:1] == ["namespaces"] and len(parts) > 2:
        _, namespace, *parts = parts
    plural, name, subresource, *_ = *parts, "", "", ""
    if plural not in RESOURCES:
        raise Failure(404, "NotFound", "the server could not find the requested resource")
    return Key(plural, namespace, name), subresource


def _completed(key: Key, new: Object, old: Object | None) -> Object:
    """Returns a copy of the object with the server-managed fields filled in."""
    served = RESOURCES[key.plural]
    created = {"uid": str(uuid4()), "creationTimestamp": format_rfc3339(datetime.now(UTC))}
    metadata: Object = {field: old["metadata"][field] for field in created} if old else created
    metadata |= {"name": key.name, "namespace": key.namespace or None}
    if key.plural == "namespaces":
        metadata["labels"] = {"kubernetes.io/metadata.name": key.name}
    own = {"apiVersion": served.api_version, "kind": served.kind, "metadata": metadata}
    return dict(merge(new, own))


def _has_fields(obj: Object, fields: FieldSelector) -> bool:
    return fields.matches({path: text_at(obj, *path.split(".")) for path in _SELECTABLE})


def _version(obj: Object) -> object:
    return obj["metadata"].get("resourceVersion")


def _core_resources() -> list[Object]:
    return [
        {"name": plural, "kind": served.kind, "namespaced": served.namespaced}
        for plural, served in RESOURCES.items()
        if served.api_version == "v1"
    ]


def _json(body: Object, status: int = 200) -> web.Response:
    return web.Response(status=status, body=encode(body), content_type="application/json")
