"""Helpers to start etcd, read its counters, and verify the ledgers stored in it."""

import shutil
import subprocess
import sys
from base64 import b64encode
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from dataclasses import dataclass
from io import StringIO
from pathlib import Path
from typing import NamedTuple

import requests

from apis.garden.storage_keys import LEDGERS
from apis.group import GROUP
from apis.meta.encoding.codec import decode_json
from quotaapi.cli.verify import command as verify_command
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.server.process import ROOT


@contextmanager
def running_etcd(directory: Path) -> Iterator[EtcdProcess]:
    """Runs an etcd and always stops it on exit. The test may kill and restart it."""
    etcd = EtcdProcess(directory)
    try:
        etcd.start()
        yield etcd
    finally:
        etcd.stop()


@dataclass(frozen=True, slots=True)
class Counters:
    """Counters that show how much work etcd has done.

    `proposals` counts everything that went through Raft, including transactions whose comparisons failed.
    `revision` counts only the transactions that wrote something.
    """

    proposals: int
    revision: int

    def __sub__(self, other: Counters) -> Counters:
        return Counters(self.proposals - other.proposals, self.revision - other.revision)


def counters(etcd_url: str) -> Counters:
    with requests.Session() as session:
        session.trust_env = False
        metrics = session.get(f"{etcd_url}/metrics", timeout=10).text
    proposals = next(
        float(line.split()[1])
        for line in metrics.splitlines()
        if line.startswith("etcd_server_proposals_committed_total ")
    )
    return Counters(int(proposals), current_revision(etcd_url))


def current_revision(etcd_url: str) -> int:
    with requests.Session() as session:
        session.trust_env = False
        # Every read returns the current revision, so read the key "\0", which doesn't exist.
        answer = session.post(f"{etcd_url}/v3/kv/range", json={"key": "AA=="}, timeout=10).json()
    return int(answer["header"]["revision"])


def database_bytes(etcd_url: str) -> int:
    """Returns the size of the pages that etcd's database uses."""
    with requests.Session() as session:
        session.trust_env = False
        return int(session.post(f"{etcd_url}/v3/maintenance/status", json={}, timeout=10).json()["dbSizeInUse"])


class Fingerprint(NamedTuple):
    """The number of objects and ledgers, and the newest revision among them. Any write to one of them changes it."""

    keys: int
    newest_revision: int


def fingerprint(etcd_url: str, session: requests.Session | None = None) -> Fingerprint:
    """Returns a value with which a test can show that a request has stored nothing.

    etcd's revision wouldn't do, because the server writes other records, such as refusals, at unpredictable times.
    """
    newest_key: dict[str, str | int] = {"sort_target": "MOD", "sort_order": "DESCEND", "limit": 1, "keys_only": True}
    reads = [{"request_range": _range(f"/registry/{prefix}") | newest_key} for prefix in (f"{GROUP}/", LEDGERS)]
    with requests.Session() as own:
        own.trust_env = False
        answer = (session or own).post(f"{etcd_url}/v3/kv/txn", json={"success": reads}, timeout=10).json()
    ranges = [response["response_range"] for response in answer["responses"]]
    return Fingerprint(
        keys=sum(int(found.get("count", 0)) for found in ranges),
        newest_revision=max((int(key["mod_revision"]) for found in ranges for key in found.get("kvs", ())), default=0),
    )


def most_keys(etcd_url: str, prefix: str, since: int) -> int:
    """Returns the maximum number of keys under `prefix` at any revision since `since`."""
    keys = _range(prefix) | {"count_only": True}
    with requests.Session() as session:
        session.trust_env = False

        def count(revision: int) -> int:
            query = keys | {"revision": revision}
            response = session.post(f"{etcd_url}/v3/kv/range", json=query, timeout=60)
            assert response.ok, response.text
            return int(response.json().get("count", 0))

        return max(map(count, range(since, current_revision(etcd_url) + 1)))


def _range(prefix: str) -> dict[str, str | int]:
    end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
    return {"key": _base64(prefix), "range_end": _base64(end)}


def _base64(text: str) -> str:
    return b64encode(text.encode()).decode()


def run_verify(*arguments: str) -> tuple[int, str]:
    """Runs `quotaapi verify`, and returns its exit code and output.

    The command runs in the current process, because a new process would spend almost a second on imports.
    """
    printed = StringIO()
    # The command starts its own event loop, so it needs a thread that isn't already running one.
    with redirect_stdout(printed), redirect_stderr(printed), ThreadPoolExecutor(1) as thread:
        try:
            code = thread.submit(verify_command.run, arguments).result()
        except SystemExit as ended:
            code = int(ended.code or 0)
    return code, printed.getvalue()


def verify_in_new_process(*arguments: str) -> tuple[int, str]:
    """Runs `quotaapi verify` in a subprocess, and returns its exit code and output.

    Use this instead of `run_verify` if the test keeps working in the meantime, so that the two don't compete
    for the interpreter and for stdout.
    """
    command = [sys.executable, "-m", "quotaapi", "verify", *arguments]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=400, check=False)
    return done.returncode, done.stderr + done.stdout


def assert_exact(etcd_url: str, *arguments: str, run: Callable[..., tuple[int, str]] = run_verify) -> dict[str, int]:
    """Asserts that `quotaapi verify` accepts etcd's history (all of it by default), and returns the statistics."""
    code, printed = run("--etcd-servers", etcd_url, "--check-limits", "--json", *arguments)
    assert code == 0, printed[:4000]
    found: dict[str, int] = decode_json(printed.splitlines()[-1].encode()).value
    return found


class Backup:
    """A copy of etcd's data directory. Both taking and restoring the backup restart etcd."""

    def __init__(self, etcd: EtcdProcess) -> None:
        self._etcd = etcd
        self._copy = etcd.data_directory.with_name("backup")
        self._replace(self._copy, etcd.data_directory)

    def restore(self) -> None:
        self._replace(self._etcd.data_directory, self._copy)

    def _replace(self, target: Path, source: Path) -> None:
        self._etcd.kill()
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
        self._etcd.start()
