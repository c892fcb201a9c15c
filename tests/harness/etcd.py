"""Starts etcd, reads its counters, and verifies the ledgers in it."""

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

import requests

from apis.garden.storage_keys import REFUSALS
from apis.meta.encoding.codec import decode_json
from quotaapi.cli.verify import command as verify_command
from tests.etcd_process import EtcdProcess
from tests.harness.server import ROOT


@contextmanager
def running_etcd(directory: Path) -> Iterator[EtcdProcess]:
    """An etcd that is always stopped at the end. A test may kill and restart it."""
    etcd = EtcdProcess(directory)
    try:
        etcd.start()
        yield etcd
    finally:
        etcd.stop()


@dataclass(frozen=True, slots=True)
class Counters:
    """`proposals`: everything that went through raft, including transactions with failed compares.
    `revision`: the number of transactions that have written something."""

    proposals: int
    revision: int

    def __sub__(self, other: "Counters") -> "Counters":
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
        # Any read returns the revision; key "\0" does not exist.
        answer = session.post(f"{etcd_url}/v3/kv/range", json={"key": "AA=="}, timeout=10).json()
    return int(answer["header"]["revision"])


def count_writes(etcd_url: str, session: requests.Session | None = None) -> int:
    """Returns a number that grows with every write, except those of refusals, which are stored at any later time."""
    prefix = f"/registry/{REFUSALS}"
    keys = {"key": _base64(prefix), "range_end": _base64(prefix[:-1] + "0")}
    with requests.Session() as own:
        own.trust_env = False
        answer = (session or own).post(f"{etcd_url}/v3/kv/range", json=keys, timeout=10).json()
    of_refusals = sum(int(stored["version"]) for stored in answer.get("kvs", ()))
    return int(answer["header"]["revision"]) - of_refusals


def most_keys(etcd_url: str, prefix: str, since: int) -> int:
    """Returns the largest number of keys with a prefix at any revision from `since` on."""
    end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
    keys: dict[str, str | int] = {
        "key": _base64(prefix),
        "range_end": _base64(end),
        "count_only": True,
    }
    with requests.Session() as session:
        session.trust_env = False

        def count(revision: int) -> int:
            query = keys | {"revision": revision}
            response = session.post(f"{etcd_url}/v3/kv/range", json=query, timeout=60)
            assert response.ok, response.text
            return int(response.json().get("count", 0))

        return max(map(count, range(since, current_revision(etcd_url) + 1)))


def _base64(text: str) -> str:
    return b64encode(text.encode()).decode()


def run_verify(*arguments: str) -> tuple[int, str]:
    """Runs `quotaapi verify`, and returns its exit code and all that it printed.

    It runs in this process, since a new one needs most of a second for its imports.
    """
    printed = StringIO()
    # The command starts an event loop, and the caller's thread may have one.
    with redirect_stdout(printed), redirect_stderr(printed), ThreadPoolExecutor(1) as thread:
        try:
            code = thread.submit(verify_command.run, arguments).result()
        except SystemExit as ended:
            code = int(ended.code or 0)
    return code, printed.getvalue()


def verify_in_new_process(*arguments: str) -> tuple[int, str]:
    """`run_verify` for tests that go on working meanwhile, and would compete for the interpreter and for stdout."""
    command = [sys.executable, "-m", "quotaapi", "verify", *arguments]
    done = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=400, check=False
    )
    return done.returncode, done.stderr + done.stdout


def assert_exact(
    etcd_url: str, *arguments: str, run: Callable[..., tuple[int, str]] = run_verify
) -> dict[str, int]:
    """Verifies etcd's history, by default all of it. Returns the statistics."""
    code, printed = run("--etcd-servers", etcd_url, "--growth", "--json", *arguments)
    assert code == 0, printed[:4000]
    found: dict[str, int] = decode_json(printed.splitlines()[-1].encode()).value
    return found


class Backup:
    """A copy of an etcd's data directory. etcd is restarted to take it, and to restore it."""

    def __init__(self, etcd: EtcdProcess) -> None:
        self._etcd, self._copy = etcd, etcd.data_directory.with_name("backup")
        self._replace(self._copy, etcd.data_directory)

    def restore(self) -> None:
        self._replace(self._etcd.data_directory, self._copy)

    def _replace(self, target: Path, source: Path) -> None:
        self._etcd.kill()
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
        self._etcd.start()
