"""A real Alertmanager with the shipped routes and kube-prometheus-stack's inhibitions, and an inbox."""

import asyncio
import email
import email.policy
import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import yaml
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from apis.meta.values import Object
from tests.helpers.monitoring.prometheus import RULES, impatient_rules
from tests.helpers.network.ports import reserved_port
from tests.helpers.waiting import until

ALERTMANAGER = shutil.which("prometheus-alertmanager") or shutil.which("alertmanager")

INFO_INHIBITOR = {
    "alert": "InfoInhibitor",
    "expr": 'vector(1) unless on (namespace) ALERTS{severity=~"warning|critical", alertstate="firing"}',
}
"""It holds back `info` alerts until there is a more severe one. Ours all count as one namespace, since they have none.

The stack's own rule also waits for an `info` alert to be pending, which ours never are without their delays.
"""
INHIBITIONS = [
    {"source_matchers": [source], "target_matchers": [target], "equal": equal}
    for source, target, equal in (
        ("severity = critical", "severity =~ warning|info", ["namespace", "alertname"]),
        ("severity = warning", "severity = info", ["namespace", "alertname"]),
        ("alertname = InfoInhibitor", "severity = info", ["namespace"]),
    )
]


class Inbox:
    """Stands for a mail server and a chat service. `texts` has what each address or channel has received.

    `messages` has the same texts one by one.
    """

    def __init__(self) -> None:
        self.texts: dict[str, str] = {}
        self.messages: dict[str, list[str]] = {}
        self.subjects: dict[str, set[str]] = {}

    def _deliver(self, recipient: str, text: str) -> None:
        self.texts[recipient] = self.texts.get(recipient, "") + text
        self.messages.setdefault(recipient, []).append(text.strip())

    async def receives(self, recipient: str, words: str) -> None:
        await until(lambda: words in self.texts.get(recipient, ""), seconds=120)

    async def smtp(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        recipients = []
        writer.write(b"220 sink\r\n")
        while (line := await reader.readline()) and not line.startswith(b"QUIT"):
            if line.startswith(b"RCPT TO:"):
                recipients.append(line.decode().removeprefix("RCPT TO:").strip("<>\r\n"))
            elif line.startswith(b"DATA"):
                writer.write(b"354 go on\r\n")
                data = await reader.readuntil(b"\r\n.\r\n")
                # SMTP doubles a dot that begins a line (RFC 5321, 4.5.2).
                data = data.removesuffix(b".\r\n").replace(b"\r\n..", b"\r\n.")
                mail = email.message_from_bytes(data, policy=email.policy.SMTP)
                text = "".join(part.get_content() for part in mail.iter_parts())
                for recipient in recipients:
                    self.subjects.setdefault(recipient, set()).add(mail["Subject"])
                    self._deliver(recipient, text)
            writer.write(b"250 ok\r\n")
        writer.write(b"221 bye\r\n")
        writer.close()

    async def http(self, request: web.BaseRequest) -> web.Response:
        body = await request.json()
        if request.path == "/operators":
            for alert in body["alerts"]:
                self._deliver("operators", f"{alert['labels'].get('quota', alert['labels']['alertname'])}\n")
        else:
            self._deliver(body["channel"], body["attachments"][0]["text"])
        return web.json_response({"ok": True})


@asynccontextmanager
async def alertmanager(directory: Path, inbox: Inbox, more: Object | None = None) -> AsyncIterator[int]:
    """Runs the shipped configuration, without its delays and with `inbox` for all services. Yields the port.

    `more` has further receivers, and routes that go first.
    """
    async with await asyncio.start_server(inbox.smtp, "127.0.0.1", 0) as smtp, RawTestServer(inbox.http) as http:
        settings = yaml.safe_load(RULES.with_name("alertmanager.yaml").read_text())
        settings["global"] |= {
            "smtp_smarthost": f"127.0.0.1:{smtp.sockets[0].getsockname()[1]}",
            "smtp_require_tls": False,
            "slack_api_url": str(http.make_url("/chat")),
        }
        settings["route"] |= {"group_wait": "0s", "group_interval": "1s"}
        settings["inhibit_rules"] = INHIBITIONS
        operators, _, chat = settings["receivers"]
        operators["webhook_configs"] = [{"url": str(http.make_url("/operators"))}]
        chat["slack_configs"][0]["http_config"]["authorization"] = {"credentials": "token"}
        if more:
            settings["route"]["routes"][:0] = more["route"]["routes"]
            settings["receivers"] += more["receivers"]
        (directory / "alertmanager.yaml").write_text(yaml.safe_dump(settings))
        port = reserved_port(inbox)
        process = await asyncio.create_subprocess_exec(
            ALERTMANAGER or "alertmanager",
            f"--config.file={directory / 'alertmanager.yaml'}",
            f"--storage.path={directory / 'alertmanager'}",
            f"--web.listen-address=127.0.0.1:{port}",
            "--cluster.listen-address=",
            stdin=subprocess.DEVNULL,
        )
        try:
            yield port
        finally:
            process.kill()
            await process.wait()


def all_rules() -> list[Object]:
    return [*impatient_rules(), {"name": "stack", "rules": [INFO_INHIBITOR]}]


def copied_route(namespace: str, address: str) -> Object:
    """Returns the route for one project that the guide used to recommend, and that people still have."""
    matchers = [
        f'workload_namespace = "{namespace}"',
        'alertname =~ "Quota(ClusterExpiring|Budget.*|NearLimit|Exhausted|RequestDecided)"',
    ]
    route = {"receiver": namespace, "matchers": matchers, "group_by": ["workload_namespace"], "continue": True}
    mail = {"to": address, "html": "", "text": "{{ range .Alerts.Firing }}{{ .Annotations.summary }} {{ end }}"}
    return {"route": {"routes": [route]}, "receivers": [{"name": namespace, "email_configs": [mail]}]}
