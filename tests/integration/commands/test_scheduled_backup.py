"""The command of the chart's backup CronJob against real etcds, and the guide's ways to get the data back."""

import os
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from quotaapi.__main__ import main
from tests.helpers.documented import example
from tests.helpers.etcd.certificates import TlsEtcd, make_certificates
from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_profile
from tests.helpers.server.chart import rendered
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

GUIDE = "docs/tasks/etcd.md"


def job_arguments(values: dict[str, Any], volumes: dict[str, Path]) -> list[str]:
    """Returns the CronJob's arguments, with local directories for the volumes that it mounts."""
    job = rendered({"backup": {"claim": "c", "keep": 2}, **values})["CronJob", "quotaapi-backup"]
    (container,) = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    assert "command" not in container  # the image's entry point is quotaapi
    arguments: list[str] = container["args"]
    for mount in container["volumeMounts"]:
        local = str(volumes[mount["name"]])
        arguments = [argument.replace(mount["mountPath"], local) for argument in arguments]
    return arguments


def shell(command: str, directory: Path, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["bash", "-ec", command],
        cwd=directory,
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


@pytest.mark.slow
@pytest.mark.parametrize("release", BINARIES)
def test_the_job_saves_an_etcd_and_the_guide_restores_it(release, tmp_path) -> None:
    old, new = (EtcdProcess(tmp_path / name, binary=BINARIES[release]) for name in ("old", "new"))
    restore = example(GUIDE, "restore")
    if release.startswith("etcd-3.4."):
        restore = restore.replace("etcdutl", "etcdctl")
    tools = f"{Path(old.binary).resolve().parent}:/usr/bin:/bin"
    if shell(f"{restore.split()[0]} version", tmp_path, PATH=tools).returncode:
        pytest.skip(f"the tools of {release} do not run")
    with ExitStack() as at_exit:
        at_exit.callback(old.stop)
        at_exit.callback(new.stop)
        old.start()
        with ServerProcess(tmp_path / "before", etcd_servers=old.endpoint) as server:
            assert server.request("POST", "cloudprofiles", a_profile()).ok

        values = {"etcd": {"servers": [old.endpoint]}}
        assert main(job_arguments(values, {"backup": tmp_path})) == 0

        (saved,) = tmp_path.glob("quotaapi-*.db")
        saved.rename(tmp_path / "quotaapi.db")
        restored = shell(restore, tmp_path, PATH=tools)
        assert restored.returncode == 0, restored.stderr
        shutil.move(tmp_path / "etcd-restored", new.data_directory)
        new.start()
        with ServerProcess(tmp_path / "after", etcd_servers=new.endpoint) as server:
            assert len(server.request("GET", "cloudprofiles").json()["items"]) == 1


def test_the_job_saves_an_external_etcd_and_only_then_deletes_old_backups(tmp_path) -> None:
    backups = tmp_path / "backups"
    secret = tmp_path / "secret"
    backups.mkdir()
    make_certificates(secret)
    for suffix in ("crt", "key"):
        shutil.copy(secret / f"client.{suffix}", secret / f"tls.{suffix}")
    etcd = TlsEtcd(tmp_path / "etcd", secret, ask_clients=True)
    servers = [f"https://127.0.0.1:{reserved_port(etcd)}", etcd.url]  # the first member is down
    arguments = job_arguments(
        {"etcd": {"servers": servers, "tlsSecret": "client"}}, {"backup": backups, "etcd-tls": secret}
    )

    tls = [argument for argument in arguments if argument.startswith("--etcd-")]
    try:
        etcd.launch()
        with ServerProcess(tmp_path / "data", arguments=tls):
            wait_until(lambda: main(arguments) == 0)
        (first,) = backups.iterdir()
        first.unlink()
        store_id = first.stem.rpartition("-")[2]
        names = [
            "notes.txt",
            "quotaapi-19990101T000000Z-another.db",
            f"quotaapi-20000101T000000Z-{store_id}.db",
            f"quotaapi-20000102T000000Z-{store_id}.db.1.partial",
            f"quotaapi-20000103T000000Z-{store_id}.db",
        ]
        for name in names:
            (backups / name).touch()

        others = [argument for argument in arguments if not argument.startswith("--etcd-servers=")]
        assert main([*others, f"--etcd-servers={servers[0]}"]) == 1
        assert main([*arguments, "--etcd-prefix=/empty"]) == 1
        assert sorted(os.listdir(backups)) == names
        assert main(arguments) == 0
    finally:
        etcd.stop()
    *kept, saved = sorted(backups.iterdir())
    assert [file.name for file in kept] == [*names[:2], names[-1]]
    assert main(["restore", str(saved), "--data-dir", str(tmp_path / "restored")]) == 0
