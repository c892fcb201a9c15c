"""A load waits for a slow server, and fails on a silent one."""

import pytest

from hack.bench import wrk
from tests.harness.server import ServerProcess


def test_a_run_without_a_response_is_repeated_longer_with_new_names(monkeypatch, tmp_path) -> None:
    prefixes = set()

    def run(_server, _script, _connections, seconds, variables) -> wrk.Load:
        prefixes.add(variables["RUN"])
        return wrk.Load(seconds // 4, seconds, 0, 0)

    monkeypatch.setattr(wrk, "_run", run)

    load = wrk.create(ServerProcess(tmp_path), run="warm", connections=1, seconds=1)

    assert (load.requests, load.seconds, len(prefixes)) == (1, 4, 3)


def test_a_server_that_never_answers_is_an_error(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(wrk, "_run", lambda *_: wrk.Load(0, 1, 0, 0))

    with pytest.raises(wrk.LoadError, match="no response"):
        wrk.get(ServerProcess(tmp_path), run="load", count=1, connections=1, seconds=1)
