"""An HTTPS admission webhook server whose responses are scripted by the test."""

import base64
import ssl
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar, Final, Literal, Self
from urllib.parse import urlsplit

from apis.meta.encoding.codec import decode_json, encode
from tests.helpers.network.pki import Authority

Object = dict[str, Any]

WAIT_SECONDS: Final = 60.0


@dataclass(frozen=True, slots=True)
class RawResponse:
    """An HTTP response that is sent unchanged, without being wrapped in an AdmissionReview."""

    body: bytes
    status: int = 200
    content_type: str = "application/json"


Script = Callable[[Object], Object | RawResponse | None]
"""A function that maps the `request` of an AdmissionReview to its `response`. The server fills in the `uid`.

If it returns None, the server sends nothing until the caller disconnects. Each connection has its own thread,
so a script may block.
"""


@dataclass(frozen=True, slots=True)
class WebhookCall:
    """A call that the webhook received. `target` is the path and query, and the keys of `headers` are lowercase."""

    target: str
    headers: Mapping[str, str]
    review: Object


def allow(**fields: object) -> Script:
    return lambda _request: {"allowed": True, **fields}


def deny(message: str, **status: object) -> Script:
    return lambda _request: {"allowed": False, "status": {"message": message, **status}}


def mutate(*operations: Object, **fields: object) -> Script:
    """Returns a script that allows the request and modifies the object with a JSON patch."""
    patch = base64.b64encode(encode(list(operations))).decode()
    return allow(patchType="JSONPatch", patch=patch, **fields)


def silent(_request: Object) -> None:
    return None


def configuration(phase: Literal["Mutating", "Validating"], name: str, *webhooks: Object) -> Object:
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": f"{phase}WebhookConfiguration",
        "metadata": {"name": name},
        "webhooks": list(webhooks),
    }


def rule(*resources: str, operations: tuple[str, ...] = ("*",), **fields: object) -> Object:
    return {
        "apiGroups": ["garden.sapcloud.io"],
        "apiVersions": ["*"],
        "operations": list(operations),
        "resources": list(resources),
        **fields,
    }


class WebhookServer(ThreadingHTTPServer):
    """A webhook server that listens on a free loopback port while it is used as a context manager.

    Its certificate is valid for 127.0.0.1 and `dns_names`. `calls` lists the calls that it has received,
    oldest first.
    """

    request_queue_size = 512

    def __init__(self, directory: Path, dns_names: tuple[str, ...] = ("localhost",)) -> None:
        super().__init__(("127.0.0.1", 0), _ReviewHandler)
        authority = Authority(directory, "webhook-ca")
        pair = authority.server("webhook", dns_names)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pair.cert, pair.key)
        self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.ca_bundle = base64.b64encode(authority.pem.encode()).decode()
        self.calls: list[WebhookCall] = []
        self._scripts: dict[str, Script] = {}
        self._called = threading.Condition()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_error: object) -> None:
        self.shutdown()
        self.server_close()

    def client_config(self, path: str, script: Script) -> Object:
        """Serves `script` at `path`, and returns a `clientConfig` that points to it."""
        self._scripts[path] = script
        return {"url": f"https://127.0.0.1:{self.server_port}{path}", "caBundle": self.ca_bundle}

    def webhook(self, name: str, script: Script, **fields: object) -> Object:
        """Serves `script` at `/name`, and returns a webhook for all operations on Shoots.

        `fields` override the webhook's defaults.
        """
        return {
            "name": name,
            "clientConfig": self.client_config(f"/{name}", script),
            "rules": [rule("shoots")],
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            **fields,
        }

    def wait_for_calls(self, count: int) -> None:
        with self._called:
            arrived = self._called.wait_for(lambda: len(self.calls) >= count, WAIT_SECONDS)
        assert arrived, f"{len(self.calls)} of {count} calls arrived"

    def respond(self, call: WebhookCall) -> RawResponse | None:
        with self._called:
            self.calls.append(call)
            self._called.notify_all()
        request = call.review["request"]
        response = self._scripts[urlsplit(call.target).path](request)
        if not isinstance(response, dict):
            return response
        review = {
            "apiVersion": call.review["apiVersion"],
            "kind": "AdmissionReview",
            "response": {"uid": request["uid"], **response},
        }
        return RawResponse(encode(review))


class _ReviewHandler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout: ClassVar[float | None] = 10 * WAIT_SECONDS

    def handle(self) -> None:
        with suppress(OSError):  # The caller timed out or rejected the certificate.
            super().handle()

    def do_POST(self) -> None:
        review = decode_json(self.rfile.read(int(self.headers["Content-Length"]))).value
        headers = {key.lower(): value for key, value in self.headers.items()}
        assert isinstance(self.server, WebhookServer)
        response = self.server.respond(WebhookCall(self.path, headers, review))
        if response is None:
            return
        self.send_response_only(response.status)
        self.send_header("Content-Type", response.content_type)
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body)
