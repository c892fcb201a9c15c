"""Sends all exchanges to kube-apiserver or to this server, and collects what can be observed."""

import time
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import Final

import requests

from apis.group import GROUP
from apis.meta.encoding.codec import decode_json, encode_yaml
from apis.meta.values import Object
from tests.conformance.admission.exchange import (
    DRY_RUN,
    STATUS,
    USER,
    AdmissionExchange,
    Write,
    create,
    mutating,
    policy,
    validating,
)
from tests.conformance.admission.policy_exchanges import POLICY_EXCHANGES
from tests.conformance.admission.response_exchanges import RESPONSE_EXCHANGES
from tests.conformance.admission.webhook_exchanges import WEBHOOK_EXCHANGES
from tests.helpers.fakes.webhooks import WAIT_SECONDS, RawResponse, Script, WebhookServer, allow, silent
from tests.helpers.server.process import GROUP_PATH

EXCHANGES: Final = (*WEBHOOK_EXCHANGES, *RESPONSE_EXCHANGES, *POLICY_EXCHANGES)

_SENTINEL: Final = AdmissionExchange(
    "sentinel",
    DRY_RUN,
    mutating(allow(warnings=["mutating"])),
    validating(allow(warnings=["validating"])),
    policy("false").bound({"validationActions": ["Warn"]}),
)
"""It is configured last. When its three warnings arrive, everything is in force."""

NAMESPACES: Final[list[Object]] = [
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {"team": "blue"}}}
    for name in ("params", _SENTINEL.name, *(exchange.name for exchange in EXCHANGES))
]

_TOKEN: Final = "admission-token"
_AUDIT_POLICY: Final = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Request", "resources": [{"group": GROUP}]}],
}


def server_arguments(directory: Path) -> list[str]:
    """The flags that both servers need. Writes the files that they name."""
    (directory / "audit.yaml").write_bytes(encode_yaml(_AUDIT_POLICY))
    (directory / "tokens.csv").write_text(f'{_TOKEN},{USER},{USER},"system:masters"\n')
    return [
        f"--audit-policy-file={directory / 'audit.yaml'}",
        f"--audit-log-path={directory / 'audit.log'}",
        f"--token-auth-file={directory / 'tokens.csv'}",
    ]


def with_audit_annotations(outcomes: dict[str, Object], directory: Path) -> dict[str, Object]:
    """Call it after the server has stopped, when its audit log is complete."""
    events = (decode_json(line).value for line in (directory / "audit.log").read_bytes().splitlines())
    annotations = {event["auditID"]: event.get("annotations", {}) for event in events}
    return {name: outcome | {"audit": annotations[name]} for name, outcome in outcomes.items()}


class Playback(requests.Session):
    """Call `create_existing`, install the `configurations`, then call `outcomes`."""

    def __init__(self, url: str, authority: Path, webhooks: WebhookServer) -> None:
        super().__init__()
        self.trust_env = False
        self.verify = str(authority)
        self.headers.update({"Authorization": f"Bearer {_TOKEN}", "User-Agent": "tester"})
        self._url = url
        self._webhooks = webhooks
        self._versions: dict[str, str] = {}
        self._conflicts_due = {exchange.name for exchange in EXCHANGES if exchange.write.conflicts}

    def write(self, namespace: str, write: Write, audit_id: str = "other") -> requests.Response:
        path = write.path if write.path.startswith("/") else f"/namespaces/{namespace}/{write.path}"
        body = write.body
        if write.method == "PUT" and isinstance(body, dict):
            version = {"resourceVersion": self._versions.get(namespace, "1")}
            body = body | {"metadata": version | body["metadata"]}
        headers = {"Content-Type": write.content_type, "Audit-ID": audit_id}
        url = self._url + GROUP_PATH + path
        return self.request(write.method, url, json=body, headers=headers, timeout=WAIT_SECONDS)

    def create_existing(self) -> None:
        for exchange in EXCHANGES:
            for obj in exchange.write.existing:
                response = self.write(exchange.name, create(obj))
                assert response.ok, response.text
                self._versions.setdefault(exchange.name, response.json()["metadata"]["resourceVersion"])

    def configurations(self) -> Iterator[tuple[AdmissionExchange, Object]]:
        for exchange in (*EXCHANGES, _SENTINEL):
            scripts = {name: self._with_conflict(hook.script) for name, hook in exchange.webhooks.items()}
            for obj in exchange.webhook_configurations(self._webhooks, scripts):
                yield exchange, obj
            for obj in exchange.policies_and_bindings():
                yield exchange, obj

    def outcomes(self) -> dict[str, Object]:
        deadline = time.monotonic() + WAIT_SECONDS
        while len(_warnings(response := self.write(_SENTINEL.name, _SENTINEL.write))) < 3:
            assert time.monotonic() < deadline, f"not in force: {response.headers} {response.text}"
            time.sleep(0.1)  # polls another process
        return {exchange.name: self._outcome(exchange) for exchange in EXCHANGES}

    def _with_conflict(self, script: Script) -> Script:
        def respond(request: Object) -> Object | RawResponse | None:
            if (namespace := request.get("namespace", "")) in self._conflicts_due:
                self._conflicts_due.remove(namespace)
                self.write(namespace, STATUS).raise_for_status()
            return script(request)

        return respond

    def _outcome(self, exchange: AdmissionExchange) -> Object:
        response = self.write(exchange.name, exchange.write, audit_id=exchange.name)
        return {
            "code": response.status_code,
            "body": response.json(),
            "warnings": _warnings(response),
            "retryAfter": response.headers.get("Retry-After"),
            "calls": self._calls(exchange),
            "stored": self.write(exchange.name, Write("GET", "shoots")).json()["items"],
        }

    def _calls(self, exchange: AdmissionExchange) -> list[Object]:
        """Returns the webhook calls of an exchange, in order of arrival.

        Validating webhooks run in parallel, so each run of them is sorted by name. So are the objects of a collection,
        which this server deletes in parallel.

        Calls that time out are left out: on a busy machine they may never arrive.
        """
        calls: list[Object] = []
        for call in self._webhooks.calls:
            path, _, query = call.target.partition("?")
            _, owner, name = path.split("/")
            if owner == exchange.name and exchange.webhooks[name].script is not silent:
                sent = {"query": query, "contentType": call.headers["content-type"], **call.review}
                calls.append({"webhook": name.removesuffix(".example.com"), **sent})
        if len(exchange.write.existing) > 1:
            calls.sort(key=lambda call: call["request"]["oldObject"]["metadata"]["name"])
        runs = groupby(calls, lambda call: call["webhook"].startswith("validating"))
        return [
            call
            for parallel, run in runs
            for call in (sorted(run, key=lambda call: call["webhook"]) if parallel else run)
        ]


def _warnings(response: requests.Response) -> list[str]:
    return [header.encode("latin-1").decode() for header in response.raw.headers.getlist("Warning")]
