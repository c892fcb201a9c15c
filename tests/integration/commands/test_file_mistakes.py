"""A mistaken path or etcd flag doesn't make a command lose a file, or use the wrong store."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from quotaapi.__main__ import main
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

ETCD_COMMANDS = ("backup file", "export file", "import file", "verify")


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def etcd_flag(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The flag for an etcd with an object under the default prefix. Under `/new`, a server has only started."""
    directory = tmp_path_factory.mktemp("stores")
    with running_etcd(directory / "etcd") as etcd:
        with ServerProcess(directory / "data", etcd_servers=etcd.endpoint) as server:
            assert server.request("POST", "cloudprofiles", a_profile()).ok
        with ServerProcess(directory / "data", etcd_servers=etcd.endpoint, arguments=["--etcd-prefix=/new"]):
            pass
        yield f"--etcd-servers={etcd.endpoint}"


def usage_error(command: str, capsys: pytest.CaptureFixture[str]) -> str:
    """Runs a command that must end with a usage error and create no file, and returns the message."""
    with pytest.raises(SystemExit) as ended:
        main(command.split())
    assert (ended.value.code, os.listdir()) == (2, [])
    return capsys.readouterr().err


@pytest.mark.parametrize(
    "command",
    [
        "backup -",
        "observe --kubeconfig=absent --suggest -",
        "register --kubeconfig=absent --data-dir -",
        "serve --kubeconfig=absent --data-dir -",
        *(f"{command} --data-dir -" for command in (*ETCD_COMMANDS, "restore file")),
    ],
)
def test_a_dash_is_not_the_name_of_a_file(command: str, capsys) -> None:
    assert mentions(usage_error(command, capsys), "standard output")


@pytest.mark.parametrize("command", ETCD_COMMANDS)
@pytest.mark.parametrize("prefix", ["quota", "/"])
def test_a_prefix_that_the_server_refuses_is_a_usage_error(command: str, prefix: str, capsys) -> None:
    assert mentions(usage_error(f"{command} --etcd-prefix={prefix}", capsys), "--etcd-prefix", "slash")


@pytest.mark.parametrize("command", ETCD_COMMANDS)
@pytest.mark.parametrize("flags", ["--etcd-cafile=ca", "--etcd-certfile=cert --etcd-keyfile=key"])
def test_certificates_for_etcd_need_its_servers(command: str, flags: str, capsys) -> None:
    assert mentions(usage_error(f"{command} {flags}", capsys), "--etcd-servers")


@pytest.mark.parametrize("command", ["backup", "export"])
def test_a_regular_file_is_replaced_but_not_a_link(command: str, etcd_flag: str, capsys) -> None:
    file = Path("file")
    file.write_bytes(b"old")
    Path("link").symlink_to(file)

    assert main([command, "link", etcd_flag]) != 0
    assert mentions(capsys.readouterr().err, "regular file")
    assert (Path("link").is_symlink(), file.read_bytes()) == (True, b"old")

    assert main([command, "file", etcd_flag]) == 0
    assert file.read_bytes() != b"old"


@pytest.mark.parametrize("prefix", ["/unused", "/new"])
def test_an_empty_store_does_not_replace_a_backup(prefix: str, etcd_flag: str, capsys) -> None:
    file = Path("backup.db")
    file.write_bytes(b"good")

    assert main(["backup", file.name, etcd_flag, f"--etcd-prefix={prefix}"]) == 1

    assert mentions(capsys.readouterr().err, file, "--etcd-prefix")
    assert file.read_bytes() == b"good"
    assert main(["backup", "another.db", etcd_flag, f"--etcd-prefix={prefix}"]) == 0


def test_a_backup_from_the_future_does_not_displace_the_new_one(etcd_flag: str) -> None:
    backup = ["backup", ".", "--keep=1", etcd_flag]
    assert main(backup) == 0
    (first,) = Path().iterdir()
    ending = first.name.rpartition("-")[2]
    future = first.rename(f"quotaapi-99990101T000000Z-{ending}")
    past = Path(f"quotaapi-20000101T000000Z-{ending}")
    past.touch()

    assert main(backup) == 0

    *older, newest = sorted(Path().iterdir())
    assert (len(older), newest, past.exists()) == (1, future, False)


@pytest.mark.parametrize("mode", [0o1777, 0o755], ids=oct)
@pytest.mark.parametrize("command", ["serve", "import", "restore"])
def test_a_shared_data_directory_and_its_etcd_log_stay_as_they_are(command: str, mode: int, etcd_flag: str) -> None:
    def state() -> dict[Path, int]:
        return {path: path.stat().st_mode for path in (shared, *shared.rglob("*"))}

    shared = Path("shared").absolute()
    log = shared / "etcd" / "etcd.log"
    log.parent.mkdir(parents=True)
    log.write_text("somebody's log")
    shared.chmod(mode)
    before = state()

    if command == "serve":
        server = ServerProcess(shared)
        with pytest.raises(AssertionError, match="--data-dir"), server:
            pass
    else:
        assert main(["export" if command == "import" else "backup", "file", etcd_flag]) == 0
        assert main([command, "file", f"--data-dir={shared}"]) != 0

    assert (state(), log.read_text()) == (before, "somebody's log")
