"""A fake kube-apiserver with real HTTPS. Tests can make it fail."""

import asyncio
import ssl
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from email.utils import formatdate
from typing import Any

from aiohttp import web

from apis.meta.encoding.codec import decode_json, encode
from tests.helpers.fakes.admission_objects import DISCOVERY, KINDS, Key, key_of, page
from tests.helpers.network.pki import Authority, Pair
from tests.helpers.network.ports import reserved_port

Object = dict[str, Any]

TOKEN = "quotaapi-token"
CONFIG = "extension-apiserver-authentication"
AGGREGATION = "/apis/apiregistration.k8s.io/v1"
EVENTS = "events"
TOKEN_REVIEWS = "tokenreviews"
ACCESS_REVIEWS = "subjectaccessreviews"


class Cluster:
    """A context manager that serves in its own thread. Tests may change its attributes at any time.

    tokens      token -> user of the TokenReview
    may         decides on the spec of a SubjectAccessReview
    exempt      the users who are exempt from the tenant limits; those reviews bypass `may` and aren't recorded
    applied     path -> the applied object
    statuses    path -> the status that the applied object gets
    events      name -> the created event
    objects     what `put` has stored
    refuses     plural -> the status of every response about it
    aggregates  APIs of other servers
    clock_error seconds by which the Date of /version is ahead
    status      the status of every response, unless it is 0
    accepts     valid Authorization headers; None: any
    hold        while this is set, there are no responses
    """

    def __init__(self, authority: Authority) -> None:
        self.port = reserved_port(self)
        self.tokens: dict[str, Object] = {}
        self.may: Callable[[Object], bool] = lambda _spec: True
        self.exempt: set[str] = set()
        self.namespaces: dict[str, Object] = {}
        self.secrets: set[tuple[str, str]] = set()
        self.config: dict[str, str] = {}
        self.applied: dict[str, Object] = {}
        self.events: dict[str, Object] = {}
        self.objects: dict[Key, Object] = {}
        self.refuses: dict[str, int] = {}
        self._applied_at: dict[str, str] = defaultdict(self._next)
        self.statuses: dict[str, Object] = {}
        self.aggregates = True
        self.git_version = "v1.34.1"
        self.clock_error = 0
        self.status = 0
        self.accepts: set[str] | None = None
        self.hold = threading.Event()
        self.asked: Counter[str] = Counter()
        self.reviewed: list[Object] = []
        self.credentials: set[str] = set()
        self._pair: Pair = authority.server("kube-apiserver")
        self._version = 1
        self._change = asyncio.Event()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        # Keeps the version and its events consistent, because tests change them from another thread.
        self._changing = threading.Lock()
        self._log: list[tuple[int, str, str, Object]] = []
        self._runner: web.ServerRunner | None = None

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.port}"

    def add_namespace(
        self,
        name: str,
        *,
        terminating: bool = False,
        annotations: Mapping[str, str] | None = None,
        labels: Mapping[str, str] | None = None,
        uid: str = "",
    ) -> None:
        with self._changing:
            metadata: Object = {"name": name, "resourceVersion": self._next()}
            if uid:
                metadata["uid"] = uid
            if annotations:
                metadata["annotations"] = dict(annotations)
            if labels:
                metadata["labels"] = dict(labels)
            if terminating:
                metadata["deletionTimestamp"] = "2024-01-02T03:04:05Z"
            kind = "MODIFIED" if name in self.namespaces else "ADDED"
            self.namespaces[name] = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
            self._tell("namespaces", kind, self.namespaces[name])

    def remove_namespace(self, name: str) -> None:
        with self._changing:
            found = self.namespaces.pop(name)
            found["metadata"]["resourceVersion"] = self._next()
            self._tell("namespaces", "DELETED", found)

    def put(self, *objects: Object) -> None:
        with self._changing:
            for obj in objects:
                key = key_of(obj)
                metadata = {**obj["metadata"], "resourceVersion": self._next()}
                event = "MODIFIED" if key in self.objects else "ADDED"
                self.objects[key] = {**obj, "metadata": metadata}
                self._tell(key[0], event, self.objects[key])

    def remove(self, obj: Object) -> None:
        with self._changing:
            self._next()
            self._tell(key_of(obj)[0], "DELETED", self.objects.pop(key_of(obj)))

    def set_config(self, **data: str) -> None:
        """Set keys of the ConfigMap, written with underscores instead of dashes. Other keys stay unchanged."""
        self.config.update({key.replace("_", "-"): value for key, value in data.items()})
        with self._changing:
            self._next()
            self._tell("configmaps", "MODIFIED", self._config_map())

    def __enter__(self) -> Cluster:
        self._thread.start()
        self.come()
        return self

    def __exit__(self, *_fault: object) -> None:
        self.go()
        asyncio.run_coroutine_threadsafe(cancel_other_tasks(), self._loop).result(timeout=60)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def come(self) -> None:
        """Start listening, always on the same port."""
        asyncio.run_coroutine_threadsafe(self._start(), self._loop).result()

    def go(self) -> None:
        """Close all connections and refuse new ones."""
        asyncio.run_coroutine_threadsafe(self._stop(), self._loop).result()

    def calm(self) -> None:
        """Reset all faults and recorded requests."""
        self.status = 0
        self.hold.clear()
        self.may = lambda _spec: True
        self.asked.clear()
        self.reviewed.clear()

    async def _start(self) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self._pair.cert, self._pair.key)
        self._runner = web.ServerRunner(web.Server(self._answer, max_field_size=1 << 20), handler_cancellation=True)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", self.port, ssl_context=context, reuse_address=True).start()

    async def _stop(self) -> None:
        runner = self._runner
        self._runner = None
        if runner is not None:
            self._wake()
            runner._shutdown_timeout = 1.0
            await runner.cleanup()

    def _next(self) -> str:
        self._version += 1
        return str(self._version)

    def _tell(self, what: str, kind: str, obj: Object) -> None:
        self._log.append((self._version, what, kind, obj))
        self._loop.call_soon_threadsafe(self._wake)

    def _wake(self) -> None:
        change = self._change
        self._change = asyncio.Event()
        change.set()

    def _config_map(self) -> Object:
        metadata = {"name": CONFIG, "namespace": "kube-system", "resourceVersion": str(self._version)}
        return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": dict(self.config)}

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path == "/version":
            date = formatdate(datetime.now(UTC).timestamp() + self.clock_error, usegmt=True)
            return web.json_response({"gitVersion": self.git_version}, headers={"Date": date})
        parts = request.path.strip("/").split("/")
        what = next(
            (p for p in (TOKEN_REVIEWS, ACCESS_REVIEWS, EVENTS, "secrets", "configmaps", *KINDS) if p in parts),
            "namespaces",
        )
        self.credentials.add(request.headers.get("Authorization", ""))
        body = await request.read()
        if what != ACCESS_REVIEWS or not _is_about_exemption(decode_json(body).value["spec"]):
            self.asked[what] += 1
        while self.hold.is_set() and self._runner is not None:  # noqa: ASYNC110 -- a thread sets it
            await asyncio.sleep(0.02)
        if self.accepts is not None and request.headers.get("Authorization") not in self.accepts:
            return _json({"kind": "Status", "message": "Unauthorized", "code": 401}, 401)
        if status := self.status or self.refuses.get(what):
            return _json({"kind": "Status", "message": "fault on demand", "code": status}, status)
        is_list = parts[-1] == what and "watch" not in request.query
        if what in KINDS and (is_list or request.method == "PATCH"):
            return self._admission_objects(request, parts, body)
        return await self._route(request, what, parts, body)

    def _admission_objects(self, request: web.BaseRequest, parts: list[str], body: bytes) -> web.Response:
        if request.method == "PATCH":
            quota = self.objects[parts[4], parts[3], parts[5]]
            self.put(quota | {"status": quota["status"] | decode_json(body).value["status"]})
            return _json(quota)
        with self._changing:
            start = int(request.query.get("continue", 0))
            return _json(page(self.objects, parts, start, str(self._version)))

    async def _route(self, request: web.BaseRequest, what: str, parts: list[str], body: bytes) -> web.StreamResponse:
        if request.path == AGGREGATION:
            found = {"kind": "APIResourceList", "resources": []}
            return _json(found) if self.aggregates else _missing("page")
        if parts[0] == "apis" and len(parts) == 3:
            resources = DISCOVERY.get(request.path)
            return _json({"resources": resources}) if resources else _missing("page")
        if request.method in ("PATCH", "DELETE") or request.path in self.applied:
            return self._register(request, body)
        if request.query.get("watch") == "true":
            return await self._watch(request, what)
        if what in (TOKEN_REVIEWS, ACCESS_REVIEWS):
            return self._review(what, decode_json(body).value)
        if what == EVENTS:
            return self._create_event(decode_json(body).value)
        with self._changing:
            return self._get(what, parts)

    def _review(self, what: str, review: Object) -> web.Response:
        spec = review["spec"]
        if _is_about_exemption(spec):
            return _json(review | {"status": {"allowed": spec["user"] in self.exempt}}, 201)
        self.reviewed.append(spec)
        if what == TOKEN_REVIEWS:
            user = self.tokens.get(spec["token"])
            review["status"] = {"authenticated": True, "user": user} if user else {"authenticated": False}
        else:
            review["status"] = {"allowed": self.may(spec)}
        return _json(review, 201)

    def _create_event(self, event: Object) -> web.Response:
        name = event["metadata"]["name"]
        if name in self.events:
            return _json({"kind": "Status", "reason": "AlreadyExists", "code": 409}, 409)
        self.events[name] = event
        return _json(event, 201)

    def _register(self, request: web.BaseRequest, body: bytes) -> web.Response:
        known = request.path in self.applied
        if request.method == "PATCH":
            assert request.headers["Content-Type"] == "application/apply-patch+yaml"
            obj = decode_json(body).value
            if obj["metadata"].pop("resourceVersion", None) not in (None, self._applied_at[request.path]):
                return _json({"kind": "Status", "reason": "Conflict", "code": 409}, 409)
            if obj != self.applied.get(request.path):
                self.applied[request.path] = obj
                self._applied_at[request.path] = self._next()
        elif not known:
            return _missing("it is")
        stored = {**self.applied[request.path], "status": self.statuses.get(request.path, {})}
        version = {"resourceVersion": self._applied_at[request.path]}
        if request.method == "DELETE":
            del self.applied[request.path]
        return _json(
            {**stored, "metadata": {**stored["metadata"], **version}},
            201 if request.method == "PATCH" and not known else 200,
        )

    def _get(self, what: str, parts: list[str]) -> web.Response:
        if parts[-2] == "configmaps":
            return _missing(what)
        if what == "configmaps":
            items = [self._config_map()] if self.config else []
            return _json({"metadata": {"resourceVersion": str(self._version)}, "items": items})
        if what == "secrets":
            key = (parts[3], parts[5])
            return _json({"kind": "PartialObjectMetadata"}) if key in self.secrets else _missing(what)
        if len(parts) == 3:
            metadata = {"resourceVersion": str(self._version)}
            return _json({"kind": "NamespaceList", "metadata": metadata, "items": list(self.namespaces.values())})
        found = self.namespaces.get(parts[3])
        return _json(found) if found else _missing(what)

    async def _watch(self, request: web.BaseRequest, what: str) -> web.StreamResponse:
        answer = web.StreamResponse(headers={"Content-Type": "application/json"})
        await answer.prepare(request)
        since = int(request.query.get("resourceVersion") or 0)
        ends_at = asyncio.get_running_loop().time() + int(request.query["timeoutSeconds"])
        sent = 0
        while self._runner is not None:
            change = self._change
            news = self._log[sent:]
            sent += len(news)
            for version, kind_of, kind, obj in news:
                if kind_of == what and version > since:
                    await answer.write(encode({"type": kind, "object": obj}) + b"\n")
            try:
                async with asyncio.timeout_at(ends_at):
                    await change.wait()
            except TimeoutError:
                break
        return answer


def _is_about_exemption(spec: Object) -> bool:
    return bool(spec.get("resourceAttributes", {}).get("resource") == "tenantlimits")


def _json(obj: Mapping[str, Any], status: int = 200) -> web.Response:
    return web.Response(status=status, body=encode(obj), content_type="application/json")


def _missing(what: str) -> web.Response:
    return _json({"kind": "Status", "message": f"{what} not found", "code": 404}, 404)


async def cancel_other_tasks() -> None:
    """Ends the loop's remaining tasks, such as TLS handshakes, which closing a server leaves running."""
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
