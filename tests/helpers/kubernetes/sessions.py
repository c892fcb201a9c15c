"""Follows the terminal sessions that the guides show, in a real cluster."""

import re
import shlex
from pathlib import Path

from tests.helpers.documented import steps_in
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.server.process import ROOT


def follow(cluster: RealCluster, session: str, kubeconfig: Path) -> None:
    """Runs a documented session in one shell, and checks that it prints the lines that the page shows.

    A cluster prints further lines, such as warnings about the Secret and the objects of the other examples.
    """
    commands, outputs = zip(*steps_in(session), strict=True)
    script = shlex.quote("\n".join(commands))
    variables = {"KUBECONFIG": str(kubeconfig), "TTY_COMPATIBLE": "1", "TERM": "xterm", "COLUMNS": "120"}
    # The page shows errors too. Unlike Python's timeout, this one also ends the commands that the shell has started.
    printed = cluster.shell(f"cd {ROOT}; echo y | timeout 120 bash -c {script} 2>&1 || test $? != 124", **variables)

    printed = re.sub(r"\x1b\[[0-9;]*m| from \S+ namespace", "", printed).replace("[y/N] ", "[y/N] y\n")
    lines = (" ".join(line.split()) for line in printed.splitlines())
    for shown in filter(None, "\n".join(outputs).splitlines()):
        without_age = re.sub(r" \d+s$", " …", " ".join(shown.split()))
        pattern = re.escape(without_age).replace("…", ".*")
        assert any(re.fullmatch(pattern, line) for line in lines), f"{shown}\nis missing from\n{printed}"
