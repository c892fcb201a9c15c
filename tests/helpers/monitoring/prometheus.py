"""A real Prometheus that scrapes servers every second."""

import asyncio
import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType
from typing import Any

import requests
import yaml

from apis.meta.encoding.codec import encode_yaml
from tests.helpers.meter.process import MeterProcess
from tests.helpers.network.ports import reserved_port
from tests.helpers.server.process import ROOT, ServerProcess

Object = dict[str, Any]
BINARY = shutil.which("prometheus")
PROMTOOL = shutil.which("promtool")
JOB = "quotaapi"
RULES = ROOT / "hack" / "helm-chart" / "monitoring" / "alerts.yaml"


def impatient_rules() -> Sequence[Object]:
    """Returns the rules, changed so that alerts fire at once, or within seconds."""
    groups: Sequence[Object] = yaml.safe_load(RULES.read_text())["groups"]
    for group in groups:
        for rule in group["rules"]:
            rule.pop("for", None)
            if rule.get("alert") == "QuotaRefusing":
                # Its delay is in its ranges and offsets, so those become seconds instead of minutes.
                rule["expr"] = re.sub(r"(\d)m\b", r"\1s", rule["expr"])
    return groups


class Prometheus:
    """Use it as a context manager, which always ends the process."""

    def __init__(
        self,
        directory: Path,
        servers: Sequence[ServerProcess],
        *,
        rules: Sequence[Object] = (),
        meters: Sequence[MeterProcess] = (),
        alertmanager: int = 0,
        resend_delay: str = "1s",
    ) -> None:
        """`rules` are the groups of a rule file. `alertmanager` is a port on loopback.

        Alertmanager ends an alert that hasn't been sent again for four times the `resend_delay`.
        """
        self._resend_delay = resend_delay
        directory.mkdir()
        self._directory = directory
        self._port = reserved_port(self)
        rule_file = directory / "rules.yaml"
        rule_file.write_bytes(encode_yaml({"groups": list(rules)}))
        managers = [{"static_configs": [{"targets": [f"127.0.0.1:{alertmanager}"]}]}]
        settings = {
            "alerting": {"alertmanagers": managers if alertmanager else []},
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(rule_file)],
            "scrape_configs": [
                *(_scraping(number, server) for number, server in enumerate(servers)),
                _scraping_meters(meters),
            ],
        }
        (directory / "prometheus.yaml").write_bytes(encode_yaml(settings))
        self._process: subprocess.Popen[bytes] | None = None
        self.time: str | None = None
        """The Unix time at which queries are evaluated. None: now."""

    def __enter__(self) -> Prometheus:
        with (self._directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [
                    BINARY or "prometheus",
                    f"--config.file={self._directory / 'prometheus.yaml'}",
                    f"--storage.tsdb.path={self._directory / 'data'}",
                    f"--rules.alert.resend-delay={self._resend_delay}",
                    f"--web.listen-address=127.0.0.1:{self._port}",
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        return self

    def __exit__(
        self, _type: type[BaseException] | None, _error: BaseException | None, _traceback: TracebackType | None
    ) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait(10)

    def query(self, expression: str) -> list[Object]:
        """The result: one object per series. Empty before Prometheus has started."""
        with requests.Session() as session:
            session.trust_env = False
            try:
                answer = session.post(
                    f"http://127.0.0.1:{self._port}/api/v1/query",
                    data={"query": expression, "time": self.time},
                    timeout=10,
                )
            except requests.ConnectionError:
                return []
        if answer.status_code == 503:
            return []
        assert answer.status_code == 200, (expression, answer.text)
        found: list[Object] = answer.json()["data"]["result"]
        return found

    async def until(self, expression: str, seconds: float = 60.0) -> list[Object]:
        """The result, once it is not empty."""
        try:
            async with asyncio.timeout(seconds):
                while not (found := await asyncio.to_thread(self.query, expression)):  # noqa: ASYNC110 -- see below
                    await asyncio.sleep(0.2)  # another process announces nothing
                return found
        except TimeoutError:
            log = (self._directory / "log").read_text()[-2000:]
            raise AssertionError(f"no result of {expression}; the log: {log}") from None


def _scraping_meters(meters: Sequence[MeterProcess]) -> Object:
    return {
        "job_name": "quotaapi-meter",
        "scheme": "https",
        "tls_config": {"insecure_skip_verify": True},
        "static_configs": [{"targets": [f"127.0.0.1:{meter.port}" for meter in meters]}],
    }


def _scraping(number: int, server: ServerProcess) -> Object:
    """Each server has a CA of its own."""
    data = server.data_dir
    return {
        "job_name": str(number),
        "scheme": "https",
        "tls_config": {
            "ca_file": str(data / "ca.crt"),
            "cert_file": str(data / "admin.crt"),
            "key_file": str(data / "admin.key"),
        },
        "static_configs": [{"targets": [f"127.0.0.1:{server.port}"], "labels": {"job": JOB}}],
    }
