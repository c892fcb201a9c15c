"""hack/restore-etcd stops etcd only if it can go on, and always names a way out. tests/node has the restore itself."""

import hashlib
import os
import subprocess
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path

import pytest

from apis.meta.clock import utc_now
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.server.process import ROOT

SNAPSHOT = bytes(4096) + hashlib.sha256(bytes(4096)).digest()
DAMAGED = b"x" + SNAPSHOT[1:]
STOP = "quotaapi-etcd --replicas=0"
AGAIN = "'snapshot.db' quotaapi"
RESUME = "--resume quotaapi"

KUBECTL = """#!/bin/sh
echo "$*" >>calls
case "$*" in
$FAILING) exit 1 ;;
"config current-context") echo "${CONTEXT:-}" ;;
*annotate*=true) touch annotated ;;
*annotate*) rm annotated ;;
*replacing-data*) [ ! -e annotated ] || echo true ;;
*/members*) echo "${MEMBERS:-3}" ;;
*.data.id*) echo ours ;;
*.metadata.name*) echo exists ;;
*etcd-2*nodeName*) echo w2 ;;
*node/w2*unschedulable*) echo "${CORDONED:-}" ;;
*node/w2*Ready*) echo "${READY:-True}" ;;
*node/*Ready*) echo True ;;
*etcd-0*/scripts/restore) cat >received-0 && cp "${REPLACEMENT:-received-0}" snapshot.db ;;
*etcd-1*/scripts/restore) cat >received-1 ;;
*etcd-2*/scripts/restore) cat >received-2 ;;
*"ls /backup") ls backup ;;
*"cat /backup/"*) cat ".$6" ;;
esac
"""


@dataclass(frozen=True)
class Script:
    """Runs the script in a folder with a fake kubectl, which fails for the calls that match the pattern `FAILING`."""

    folder: Path
    shell: str = "sh"

    def run(self, *arguments: str, **faults: str) -> subprocess.CompletedProcess[str]:
        (self.folder / "calls").write_text("")
        done = subprocess.run(
            [self.shell, ROOT / "hack/restore-etcd", *arguments],
            cwd=self.folder,
            env={"PATH": f"{self.folder}:{os.environ['PATH']}", "TMPDIR": str(self.folder / "tmp"), **faults},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert not self.has_called("validatingwebhookconfiguration")
        assert self.has_called("reader --replicas=1") == self.has_called("reader --replicas=0")
        assert not list((self.folder / "tmp").iterdir())
        return done

    def has_called(self, arguments: str) -> bool:
        return arguments in (self.folder / "calls").read_text()

    def add_backup(self, hours_ago: int, store: str = "ours", content: bytes = SNAPSHOT) -> str:
        name = f"quotaapi-{utc_now() - timedelta(hours=hours_ago):%Y%m%dT%H%M%SZ}-{store}.db"
        (self.folder / "backup" / name).write_bytes(content)
        return name


@pytest.fixture
def script(tmp_path: Path) -> Script:
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    (tmp_path / "snapshot.db").write_bytes(SNAPSHOT)
    (tmp_path / "backup").mkdir()
    (tmp_path / "tmp").mkdir()
    return Script(tmp_path)


def test_the_list_shows_the_age_and_the_installation_of_each_complete_snapshot(script: Script) -> None:
    ours = script.add_backup(50)
    theirs = script.add_backup(1, "theirs")
    (script.folder / "backup" / f"{theirs}.1.partial").touch()

    _, *rows = map(str.split, script.run("--list").stdout.splitlines())

    assert [(age[:4], *rest) for age, *rest in rows] == [("2d2h", "this", ours), ("0d1h", "another", theirs)]


@pytest.mark.parametrize(("block", "is_restored"), [("fetch-backup", False), ("restore-chart", True)])
def test_the_latest_snapshot_is_the_newest_of_this_installation(script: Script, block: str, is_restored: bool) -> None:
    script.add_backup(9)
    latest = script.add_backup(3)
    script.add_backup(1, "theirs")

    done = script.run(*example("docs/tasks/backup.md", block).split()[2:])

    assert (done.returncode, done.stderr) == (0, "")
    assert "0d3h" in done.stdout
    assert (script.folder / latest).read_bytes() == SNAPSHOT
    assert script.has_called(STOP) is is_restored


def test_a_snapshot_from_the_future_is_not_taken_for_the_latest(script: Script) -> None:
    script.add_backup(1)
    misdated = script.add_backup(-3)

    done = script.run("latest")

    assert done.returncode == 1
    assert mentions(done.stderr, misdated, "--list")
    assert not script.has_called(STOP)
    assert script.run(misdated).returncode == 0


def test_every_call_names_the_context_that_was_printed(script: Script) -> None:
    done = script.run("snapshot.db", CONTEXT="my hub")

    assert done.returncode == 0
    assert mentions(done.stdout, "my hub")
    first, *others = (script.folder / "calls").read_text().splitlines()
    assert first == "config current-context"
    assert [call for call in others if "--context=my hub " not in call] == []


def test_every_member_gets_the_checked_data_even_if_the_file_is_replaced(script: Script) -> None:
    (script.folder / "newer.db").write_bytes(b"newer" + hashlib.sha256(b"newer").digest())

    assert script.run("snapshot.db", REPLACEMENT="newer.db").returncode == 0

    assert (script.folder / "snapshot.db").read_bytes() != SNAPSHOT
    assert [file.read_bytes() == SNAPSHOT for file in script.folder.glob("received-*")] == [True] * 3


def test_an_empty_namespace_does_not_mean_the_default(script: Script) -> None:
    assert script.run("snapshot.db", "").returncode == 1
    assert not script.has_called(STOP)


@pytest.mark.parametrize("content", [DAMAGED, SNAPSHOT[:-512], b""], ids=["one wrong byte", "truncated", "empty"])
def test_a_damaged_snapshot_is_refused_before_etcd_is_stopped(script: Script, content: bytes) -> None:
    (script.folder / "snapshot.db").write_bytes(content)

    for name in ("snapshot.db", script.add_backup(1, content=content)):
        done = script.run(name)

        assert done.returncode == 1
        assert mentions(done.stderr, name, "damaged")
        assert not script.has_called(STOP)


@pytest.mark.parametrize(
    ("faults", "facts"),
    [
        ({"FAILING": "*--for=create*"}, ["kubectl 1.31"]),
        ({"FAILING": "*can-i*exec"}, ["permission"]),
        ({"FAILING": "*etcd-1*condition=PodScheduled*"}, ["quotaapi-etcd-1", "no node"]),
        ({"CORDONED": "true"}, ["quotaapi-etcd-2", "kubectl uncordon w2"]),
        ({"READY": "Unknown"}, ["quotaapi-etcd-2", "w2", "ready"]),
    ],
)
def test_an_obstacle_is_named_before_etcd_is_stopped(script: Script, faults: dict[str, str], facts: list[str]) -> None:
    done = script.run("snapshot.db", **faults)

    assert done.returncode == 1
    assert mentions(done.stderr, *facts)
    assert not script.has_called(STOP)


@pytest.mark.parametrize(
    ("failing", "ways_out"),
    [
        ("*etcd-2*PodScheduled --timeout=3m", [RESUME, AGAIN]),
        ("*etcd-2*/scripts/restore", [RESUME, AGAIN]),
        ("*etcd-1* mv *", [AGAIN]),
        ("*PAUSED-", [RESUME]),
    ],
)
def test_a_later_failure_names_the_safe_ways_out(script: Script, failing: str, ways_out: list[str]) -> None:
    done = script.run("snapshot.db", FAILING=failing)

    assert done.returncode == 1
    assert [way for way in (RESUME, AGAIN) if way in done.stderr] == ways_out
    assert ("old data" in done.stderr) is not script.has_called(" mv ")
    script.run("--resume")
    assert script.has_called("PAUSED-") is (RESUME in ways_out)


@pytest.mark.parametrize("argument", ["snapshot.db", "--resume"])
@pytest.mark.parametrize("members", ["x[$(touch ran)]", "3+PATH[$(touch ran)]", "3\n+1", "-1", "0", "010"])
def test_the_number_of_members_is_never_evaluated(script: Script, members: str, argument: str) -> None:
    done = replace(script, shell="bash").run(argument, MEMBERS=members)

    assert not (script.folder / "ran").exists()
    assert done.returncode == 1
    assert "quota.garden.sapcloud.io/members" in done.stderr
    assert not script.has_called("scale")


def test_a_second_attempt_knows_that_the_first_has_replaced_data(script: Script) -> None:
    script.run("snapshot.db", FAILING="*etcd-1* mv *")

    assert RESUME not in script.run("snapshot.db", FAILING="*/scripts/restore").stderr
    assert script.run("snapshot.db").returncode == 0


@pytest.mark.parametrize("block", ["emergency-on", "emergency-off"])
def test_the_guide_repeats_the_tested_commands_for_the_emergency_switch(block: str) -> None:
    assert example("docs/tasks/backup.md", block) == example("docs/tasks/troubleshooting.md", block)
