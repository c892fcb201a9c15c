"""SIGUSR1 writes what a server does to its log, and the server goes on."""

import os
import signal
from pathlib import Path

from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


async def test_tasks_and_threads_are_in_the_log(tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "data") as server:
        os.kill(server.pid, signal.SIGUSR1)

        await until(lambda: " tasks:\n" in server.log())
        assert "embedded etcd: EmbeddedEtcd.run:" in server.log()
        assert " > EmbeddedEtcd._wait_for_end:" in server.log()
        assert "(most recent call first)" in server.log()
        assert server.request("GET", "/readyz").status_code == 200
