"""The profiler may crash its server at any time. Then the slice is repeated."""

from collections import Counter
from pathlib import Path

import aiohttp
import pytest

from hack.bench import stages, wrk
from hack.bench.installation import Bench, Populations
from hack.bench.scale import SHORT

FAULTS = (
    AssertionError("the server is not ready"),
    aiohttp.ServerDisconnectedError(),
    wrk.LoadError("connection refused"),
)


@pytest.mark.parametrize(
    "fault", FAULTS, ids=["while it starts", "while it is prepared", "under load"]
)
def test_a_failed_slice_is_repeated(fault, monkeypatch, tmp_path: Path) -> None:
    faults = [fault]

    def take(_: Bench) -> "Counter[str]":
        if faults:
            raise faults.pop()
        return Counter(HTTP=3)

    monkeypatch.setattr(stages, "_slice", take)

    assert stages._samples(bench(tmp_path)) == Counter(HTTP=3)


def test_the_error_is_raised_if_every_slice_fails(monkeypatch, tmp_path: Path) -> None:
    def take(_: Bench) -> "Counter[str]":
        raise wrk.LoadError("connection refused")

    monkeypatch.setattr(stages, "_slice", take)

    with pytest.raises(wrk.LoadError):
        stages._samples(bench(tmp_path))


def bench(directory: Path) -> Bench:
    return Bench(SHORT, Populations(directory), lambda _: None)
