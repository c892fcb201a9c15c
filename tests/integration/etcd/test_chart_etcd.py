"""The chart's etcd, with its scripts, environment and certificate. Local processes stand in for its pods."""

import asyncio
import hashlib
import os
import re
import shutil
import socket
import ssl
import subprocess
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import requests

from apis.meta.encoding import codec
from apis.meta.types.quantity import nanos_of
from hack.generate_chart import CHART
from quotaapi.cli import backup
from quotaapi.cli.register.etcd_secret import etcd_files
from tests.helpers.documented import example
from tests.helpers.etcd.process import BINARIES
from tests.helpers.network.ports import reserved_port
from tests.helpers.server.chart import rendered
from tests.helpers.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

NAMES = [f"quotaapi-etcd-{number}" for number in range(3)]
ETCD = Path(next(iter(BINARIES.values()), "etcd"))
"""In CI, the etcd of the image. The first on the PATH may be PyPI's, in .venv."""
PATH = os.pathsep.join((str(ETCD.parent), os.environ["PATH"]))

LARGEST_ENTRY_BYTES = 256 * 1024
"""The size of all the writes that one tenant can have in progress, which a server may merge into one Raft entry."""
ENTRIES_FOR_FOLLOWERS = 5000
"""How many entries etcd 3.5 keeps after a snapshot. It has no flag for this."""


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


class Members:
    """The members on loopback, each with a directory as its volume."""

    def __init__(self, directory: Path, count: int = 3) -> None:
        self.directory = directory
        self._names = NAMES[:count]
        pod = rendered({"etcd": {"members": count}})["StatefulSet", "quotaapi-etcd"]["spec"]["template"]
        (container,) = pod["spec"]["containers"]
        self.memory_limit = nanos_of(container["resources"]["limits"]["memory"]) // 10**9
        limit = {"resourceFieldRef": {"resource": "limits.memory"}}
        self._env = {
            variable["name"]: str(self.memory_limit)
            if variable.get("valueFrom") == limit
            else variable.get("value", "")
            for variable in container["env"]
        }
        self._ports = {(n, p): reserved_port() for n in NAMES for p in ("2379", "2380", "2381")}
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.files: dict[str, bytes] = {}
        self.renew(datetime.now(UTC) - timedelta(days=340))

    def renew(self, now: datetime) -> None:
        self.files = etcd_files(self.files, "quotaapi", now)
        for name, content in self.files.items():
            (self.directory / name).write_bytes(content)

    def environment(self, name: str) -> dict[str, str]:
        """Returns a pod's environment, with local addresses and paths."""

        def local(value: str) -> str:
            value = value.replace("$(ETCD_NAME)", name)
            value = re.sub(
                r"(quotaapi-etcd-\d)[\w.-]+:(\d+)", lambda found: f"localhost:{self._ports[found[1], found[2]]}", value
            )
            value = re.sub(r"0\.0\.0\.0:(\d+)", lambda f: f"127.0.0.1:{self._ports[name, f[1]]}", value)
            value = re.sub("^/etcd/", f"{self.directory}/{name}/", value)
            return re.sub("^/etcd-tls/", f"{self.directory}/", value)

        given = {key: local(value) for key, value in self._env.items()}
        return {**given, "ETCD_NAME": name, "PATH": PATH}

    def run(
        self, *command: str, on: str = NAMES[0], stdin: bytes = b"", **env: str
    ) -> subprocess.CompletedProcess[bytes]:
        """Runs a command as `kubectl exec` would."""
        env = {**self.environment(on), **env}
        return subprocess.run(command, env=env, input=stdin, capture_output=True, timeout=60, check=False)

    def start(self, *names: str) -> None:
        for name in names:
            (self.directory / name).mkdir(exist_ok=True)
            with (self.directory / f"{name}.log").open("ab") as log:
                self._running[name] = subprocess.Popen(
                    ["sh", CHART / "etcd/start"], env=self.environment(name), stdout=log, stderr=log
                )

    def stop(self, *names: str) -> None:
        for name in names:
            self._running[name].kill()
            self._running[name].wait()

    def exit_code(self, name: str) -> int:
        return self._running[name].wait(60)

    def are_ready(self) -> bool:
        try:
            with requests.Session() as session:
                session.trust_env = False
                urls = (f"http://127.0.0.1:{self._ports[name, '2381']}/readyz" for name in self._names)
                return all(session.get(url, timeout=5).ok for url in urls)
        except requests.RequestException:
            return False

    def process_file(self, name: str, file: str) -> str:
        return Path(f"/proc/{self._running[name].pid}/{file}").read_text()

    def values(self, key: str) -> list[bytes]:
        """Returns what each member has stored."""
        urls = self.environment(NAMES[0])["ETCDCTL_ENDPOINTS"].split(",")
        get = ("etcdctl", "get", key, "--print-value-only")
        return [self.run(*get, ETCDCTL_ENDPOINTS=url).stdout.strip() for url in urls]

    def cluster_ids(self) -> set[int]:
        status = self.run("etcdctl", "endpoint", "status", "--write-out=json")
        status.check_returncode()
        return {member["Status"]["header"]["cluster_id"] for member in codec.decode_leniently(status.stdout)}

    def served_certificate(self, name: str) -> bytes:
        context = ssl.create_default_context(cafile=self.directory / "ca.crt")
        context.load_cert_chain(self.directory / "tls.crt", self.directory / "tls.key")
        with (
            socket.create_connection(("127.0.0.1", self._ports[name, "2379"]), 30) as plain,
            context.wrap_socket(plain, server_hostname=f"{name}.quotaapi.svc") as connection,
        ):
            return ssl.DER_cert_to_PEM_cert(connection.getpeercert(True) or b"").encode()

    def lose_volume(self, name: str) -> None:
        self.stop(name)
        shutil.rmtree(self.directory / name)

    def lose_log(self, name: str, *, keeps_directory: bool = False) -> bytes:
        """Stops a member and deletes its write-ahead log. Returns the database that remains."""
        self._running[name].terminate()
        self.exit_code(name)
        log = self.directory / name / "data/member/wal"
        shutil.rmtree(log)
        if keeps_directory:
            log.mkdir()
        return (self.directory / name / "data/member/snap/db").read_bytes()

    def kept_databases(self, name: str) -> list[str]:
        """Returns the digests of the databases that a member has moved aside, in sorted order."""
        return sorted(digest(file.read_bytes()) for file in (self.directory / name).glob("data.kept-*/db"))


@pytest.fixture
async def members(tmp_path: Path) -> AsyncIterator[Members]:
    if not ETCD.with_name("etcdutl").exists():
        assert not os.environ.get("CI"), "the image's etcd is not on the PATH"
        pytest.skip("needs etcd 3.5, with etcdctl and etcdutl, on the PATH")
    members = Members(tmp_path)
    members.start(*NAMES)
    try:
        await until(members.are_ready, seconds=90)
        assert members.run("etcdctl", "put", "key", "first").returncode == 0
        yield members
    finally:
        members.stop(*NAMES)


async def test_a_member_without_its_volume_rejoins_also_after_a_renewal(members: Members) -> None:
    before = members.files
    cluster_ids = members.cluster_ids()
    members.renew(datetime.now(UTC))
    assert before["tls.crt"] != members.files["tls.crt"] == members.served_certificate(NAMES[1])
    assert members.run("etcdctl", "get", "key", ETCDCTL_CERT="", ETCDCTL_KEY="").returncode != 0

    members.lose_volume(NAMES[0])
    members.start(NAMES[0])

    await until(members.are_ready, seconds=90)
    assert members.values("key") == [b"first"] * 3
    assert len(members.run("etcdctl", "member", "list").stdout.splitlines()) == 3
    assert members.cluster_ids() == cluster_ids, "the servers would take this for a restore"


async def test_a_database_without_its_log_is_only_deleted_if_the_others_have_the_data(members: Members) -> None:
    members.lose_log(NAMES[0])
    members.start(NAMES[0])
    await until(members.are_ready, seconds=90)
    assert members.values("key") == [b"first"] * 3
    assert members.kept_databases(NAMES[0]) == []

    # The other two form a new cluster, which has a quorum but no data.
    database = members.lose_log(NAMES[0])
    for name in NAMES[1:]:
        members.lose_volume(name)
    members.start(*NAMES[1:])
    await until(lambda: members.run("etcdctl", "member", "list").returncode == 0, seconds=90)
    members.start(NAMES[0])
    await until(members.are_ready, seconds=90)
    assert members.kept_databases(NAMES[0]) == [digest(database)]


@pytest.mark.skipif(not ETCD.with_name("etcdutl").exists(), reason="needs the image's etcd")
async def test_the_only_member_keeps_each_database_without_a_log_and_the_guide_rescues_it(tmp_path: Path) -> None:
    members = Members(tmp_path, count=1)
    name = NAMES[0]
    databases = []
    try:
        for value in ("first", "second"):
            members.start(name)
            await until(members.are_ready, seconds=90)
            members.run("etcdctl", "put", "key", value).check_returncode()
            databases.append(members.lose_log(name, keeps_directory=value == "second"))
        members.start(name)
        await until(members.are_ready, seconds=90)
        assert members.kept_databases(name) == sorted(map(digest, databases))

        members.stop(name)
        (tmp_path / "kept.db").write_bytes(databases[0])
        add_checksum = example("docs/tasks/etcd.md", "add-checksum")
        members.run("sh", "-ec", f'cd "$FOLDER"; {add_checksum}', FOLDER=str(tmp_path)).check_returncode()
        snapshot = (tmp_path / "kept-snapshot.db").read_bytes()
        members.run("sh", str(CHART / "etcd/restore"), stdin=snapshot, PAUSED="true").check_returncode()
        members.start(name)
        await until(members.are_ready, seconds=90)
        assert members.values("key") == [b"first"]
    finally:
        members.stop(name)


async def test_the_largest_entries_that_a_member_keeps_fit_its_heap(members: Members) -> None:
    settings = dict(re.findall(r"(\w+)=(\d+)\0", members.process_file(NAMES[0], "environ")))
    entries = int(settings["ETCD_SNAPSHOT_COUNT"]) + ENTRIES_FOR_FOLLOWERS

    assert entries * LARGEST_ENTRY_BYTES < int(settings["GOMEMLIMIT"]) < members.memory_limit


def write_largest_entries(members: Members, count: int) -> int:
    """Writes and compacts so many entries, and returns the member's peak resident memory in MiB."""
    env = members.environment(NAMES[0])
    # A PutRequest for the key "k", with the value's length as a varint. The JSON gateway is much slower than gRPC.
    message = b"\x0a\x01k\x12\x80\x80" + bytes([LARGEST_ENTRY_BYTES >> 14]) + os.urandom(LARGEST_ENTRY_BYTES)
    frame = len(message).to_bytes(5) + message
    tls = ("--cacert", env["ETCDCTL_CACERT"], "--cert", env["ETCDCTL_CERT"], "--key", env["ETCDCTL_KEY"])
    grpc = ("--http2", "--header", "Content-Type: application/grpc", "--data-binary", "@-")
    urls = [f"{env['ETCDCTL_ENDPOINTS']}/etcdserverpb.KV/Put"] * 500

    def revision() -> int:
        status = members.run("etcdctl", "get", "none", "--write-out=json")
        return int(codec.decode_leniently(status.stdout)["header"]["revision"])

    first = revision()
    for _ in range(count // len(urls)):
        members.run("curl", *tls, *grpc, *urls, stdin=frame).check_returncode()
        members.run("etcdctl", "compact", str(revision())).check_returncode()
    assert revision() == first + count
    (kibibytes,) = re.findall(r"VmHWM:\s*(\d+)", members.process_file(NAMES[0], "status"))
    return int(kibibytes) >> 10


@pytest.mark.exhaustive
@pytest.mark.timeout(1800)
@pytest.mark.skipif(not ETCD.with_name("etcdutl").exists(), reason="needs the image's etcd")
async def test_memory_levels_off_below_the_limit_also_after_a_restart(tmp_path: Path) -> None:
    members = Members(tmp_path, count=1)
    peaks: list[int] = []
    for rounds in (4, 2):
        members.start(NAMES[0])
        try:
            await until(members.are_ready, seconds=300)
            peaks += [write_largest_entries(members, 5000) for _ in range(rounds)]
        finally:
            members.stop(NAMES[0])
    print(f"peaks in MiB after each 5,000 entries: {peaks[:4]}, and after a restart: {peaks[4:]}")  # noqa: T201

    assert max(peaks) < 1.1 * peaks[1]
    assert max(peaks) < members.memory_limit >> 20


async def test_two_lost_volumes_make_no_empty_cluster_and_a_snapshot_restores_all(members) -> None:
    env = members.environment(NAMES[0])
    (cluster_id,) = members.cluster_ids()
    snapshot = members.directory / "snapshot.db"
    options = {"servers": "ENDPOINTS", "cafile": "CACERT", "certfile": "CERT", "keyfile": "KEY"}
    flags = [f"--etcd-{flag}={env[f'ETCDCTL_{name}']}" for flag, name in options.items()]
    assert await asyncio.to_thread(backup.run, "backup", [str(snapshot), *flags]) == 0
    members.run("etcdctl", "put", "key", "second")
    for name in NAMES[1:]:
        members.lose_volume(name)

    members.start(*NAMES[1:])
    assert [members.exit_code(name) for name in NAMES[1:]] == [1, 1]
    # Each failed start leaves an empty database, which isn't worth keeping.
    members.start(NAMES[1])
    assert (members.exit_code(NAMES[1]), members.kept_databases(NAMES[1])) == (1, [])

    members.stop(NAMES[0])
    restore = ("sh", str(CHART / "etcd/restore"))
    content = snapshot.read_bytes()
    assert members.run(*restore, stdin=content).returncode != 0
    assert members.run(*restore, stdin=content[:-5000], PAUSED="true").returncode != 0
    assert (members.directory / NAMES[0] / "data/member/wal").exists()
    for name in NAMES:
        assert members.run(*restore, on=name, stdin=content, PAUSED="true").returncode == 0
    members.start(*NAMES)
    await until(members.are_ready, seconds=90)
    assert members.values("key") == [b"first"] * 3
    (restored_id,) = members.cluster_ids()
    assert restored_id != cluster_id, "the servers might not notice the restore"

    # The members have new IDs too, and a member that has restarted serves no clients without a quorum.
    members.stop(NAMES[0])
    for name in NAMES[1:]:
        members.lose_volume(name)
    members.start(*NAMES)
    assert [members.exit_code(name) for name in NAMES[1:]] == [1, 1]


@pytest.mark.skipif(not ETCD.with_name("etcdutl").exists(), reason="needs the image's etcd")
def test_a_member_does_not_start_with_another_minor_version(tmp_path: Path) -> None:
    done = Members(tmp_path).run("sh", str(CHART / "etcd/start"), EXPECTED_VERSION="3.4")

    assert (done.returncode, b"etcd.version is 3.4" in done.stderr) == (1, True)
