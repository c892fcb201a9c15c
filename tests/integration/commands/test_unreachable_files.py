"""No command takes a file that it can't reach for a missing one, as `Path.exists` does since Python 3.14."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from tests.helpers.facts import mentions
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import ROOT, ServerProcess

IS_ROOT = os.geteuid() == 0
CAPABILITIES = "-dac_override,-dac_read_search"
OBEY_PERMISSIONS = ["setpriv", f"--bounding-set={CAPABILITIES}", f"--inh-caps={CAPABILITIES}"] if IS_ROOT else []

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(IS_ROOT and not shutil.which("setpriv"), reason="root needs setpriv to be refused a file"),
]

DENIED = "permission denied"
QUOTAAPI = (sys.executable, "-m", "quotaapi")


def run(*command: str, **environment: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "PYTHONPATH": str(ROOT), **environment}
    return subprocess.run(
        [*OBEY_PERMISSIONS, *command], env=environment, capture_output=True, text=True, timeout=60, check=False
    )


def assert_fails(done: subprocess.CompletedProcess[str], path: str, reason: str = DENIED) -> None:
    assert done.returncode
    assert "Traceback" not in done.stderr
    assert path in done.stderr
    assert reason in done.stderr.lower()


def write_kubeconfig(name: str, user: dict[str, str]) -> None:
    config = {
        "current-context": "b",
        "contexts": [{"name": "b", "context": {"cluster": "b", "user": "b"}}],
        "clusters": [{"name": "b", "cluster": {"server": f"https://127.0.0.1:{reserved_port()}"}}],
        "users": [{"name": "b", "user": user}],
    }
    Path(name).write_bytes(codec.encode(config))


@pytest.fixture(autouse=True)
def files(tmp_path: Path, monkeypatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    write_kubeconfig("b", {"token": "t"})
    Path("locked").mkdir(mode=0)
    Path("unreadable").touch(mode=0)
    Path("folder").mkdir()
    Path("loop").symlink_to("loop")
    Path("link").symlink_to("locked/a")
    yield
    for folder in ("locked", "folder"):
        (tmp_path / folder).chmod(0o700)


@pytest.mark.parametrize(
    ("names", "file", "reason"),
    [
        ("locked/a:b", "locked/a", DENIED),
        ("b:locked/a", "locked/a", DENIED),
        ("link:b", "link", DENIED),
        ("unreadable:b", "unreadable", DENIED),
        ("loop:b", "loop", "too many levels of symbolic links"),
        ("b/a:b", "b/a", "not a directory"),
        ("folder:b", "folder", "is a directory"),
    ],
)
def test_a_kubeconfig_that_cannot_be_read_is_not_skipped(names: str, file: str, reason: str) -> None:
    error = f'error loading config file "{file}"'

    assert_fails(run(*QUOTAAPI, "unregister", KUBECONFIG=names), error, reason)
    if shutil.which("kubectl"):
        assert_fails(run("kubectl", "config", "view", KUBECONFIG=names), error, reason)


@pytest.mark.parametrize("file", ["locked/a", "unreadable"])
def test_a_client_certificate_that_cannot_be_read_is_named(file: str) -> None:
    write_kubeconfig("b", {"client-certificate": file, "client-key": file})

    assert_fails(run(*QUOTAAPI, "unregister", KUBECONFIG="b"), file)


@pytest.mark.parametrize(
    "command",
    [
        "backup saved.db --data-dir=locked",
        "export saved.jsonl --data-dir=locked",
        "verify --data-dir=locked/data",
        "restore locked/saved.db --data-dir=new",
        "restore b --data-dir=locked",
    ],
)
def test_a_command_says_that_it_cannot_reach_its_files(command: str) -> None:
    assert_fails(run(*QUOTAAPI, *command.split(), KUBECONFIG="b"), "locked")


def test_a_backup_says_what_is_wrong_with_its_directory(tmp_path: Path, own_etcd_url: str) -> None:
    with ServerProcess(tmp_path / "data", etcd_servers=own_etcd_url) as server:
        assert server.request("POST", "cloudprofiles", a_profile()).ok
    backup = (*QUOTAAPI, "backup", f"--etcd-servers={own_etcd_url}")
    Path("folder").chmod(0o300)

    assert_fails(run(*backup, "locked/backups/saved.db"), "locked/backups")
    assert_fails(run(*backup, "folder", "--keep=1"), "folder")
    assert mentions(run(*backup, "missing/saved.db").stderr, "missing", "create it")


@pytest.mark.parametrize("name", ["cluster.kubeconfig", "admin.kubeconfig"])
def test_a_server_does_not_start_without_a_kubeconfig_that_it_cannot_reach(name: str) -> None:
    """Otherwise, a registered server would run stand-alone, and a stand-alone one would replace the link."""
    link = Path("folder", name)
    link.symlink_to("../locked/a")
    address = ("--bind-address=127.0.0.1", f"--secure-port={reserved_port()}")

    assert_fails(run(*QUOTAAPI, "serve", "--data-dir=folder", *address, KUBERNETES_SERVICE_HOST=""), name)
    assert link.is_symlink()


@pytest.mark.parametrize(
    ("module", "call", "file"),
    [
        ("quotaapi.cli.register.server_files", "check_server_files(Path('locked'))", "locked/cluster.kubeconfig"),
        ("quotaapi.console.plugin.why.manifest", "read_objects(['folder'], recursive=True)", "folder/nested"),
    ],
)
def test_steps_that_follow_a_connection_raise_the_error(module: str, call: str, file: str) -> None:
    Path("folder/nested").mkdir()
    Path("folder").chmod(0o400)

    done = run(sys.executable, "-c", f"from pathlib import Path; import {module}; {module}.{call}")

    assert mentions(done.stderr.rstrip().rpartition("\n")[2], "PermissionError", file)


def test_a_pod_that_cannot_reach_its_token_still_counts_as_a_pod() -> None:
    """Otherwise, its server would run stand-alone."""
    program = (
        "from pathlib import Path; from quotaapi.cli import parser; parser._SERVICE_ACCOUNT = Path('locked/token'); "
        "print(parser.has_service_account({'KUBERNETES_SERVICE_HOST': '127.0.0.1'}))"
    )

    assert run(sys.executable, "-c", program).stdout == "True\n"
