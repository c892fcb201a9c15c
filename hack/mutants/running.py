"""Runs tests in a forked process, which saves importing the libraries for every mutant."""

import gc
import multiprocessing
import os
import resource
from collections.abc import Sequence
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path

import hypothesis
import orjson
import pytest

from hack.mutants.probes import take_hits

_LIBRARIES = ("aiohttp.web", "cryptography.x509", "etcd3", "hypothesis.stateful", "kubernetes", "lark", "requests")
_OPTIONS = ("-q", "--tb=short", "--disable-plugin-autoload", "-p", "pytest_asyncio.plugin", "-p", "pytest_timeout")
_MAX_MEMORY_BYTES = 4 << 30
_REPORT = Path("report.json")


@dataclass
class Outcome:
    """The outcome of one test. `seconds` doesn't include its fixtures."""

    seconds: float = 0
    error: str = ""
    hits: list[int] = field(default_factory=list)


class _Recorder:
    def __init__(self) -> None:
        self.outcomes: dict[str, Outcome] = {}

    def pytest_sessionstart(self) -> None:
        phases = [hypothesis.Phase.explicit, hypothesis.Phase.generate]
        hypothesis.settings.register_profile("no-shrinking", hypothesis.settings.get_profile("ci"), phases=phases)
        hypothesis.settings.load_profile("no-shrinking")

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.outcomes[report.nodeid] = Outcome(error=report.longreprtext)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        outcome = self.outcomes.setdefault(report.nodeid, Outcome())
        if report.failed:
            outcome.error += report.longreprtext
        if report.when == "call":
            outcome.seconds = report.duration
        if report.when == "teardown":
            outcome.hits = take_hits()


def _run_pytest(arguments: Sequence[str]) -> None:
    resource.setrlimit(resource.RLIMIT_DATA, (_MAX_MEMORY_BYTES, _MAX_MEMORY_BYTES))
    with Path("pytest.log").open("w") as log:
        os.dup2(log.fileno(), 1)
        os.dup2(log.fileno(), 2)
    recorder = _Recorder()
    pytest.main([*_OPTIONS, *arguments], plugins=[recorder])
    _REPORT.write_bytes(orjson.dumps(recorder.outcomes))


def run_tests(*arguments: str) -> dict[str, Outcome]:
    """Runs pytest, and returns the outcomes by test ID. There are none if pytest crashes or can't start."""
    for library in _LIBRARIES:
        import_module(library)
    gc.freeze()
    os.environ.pop("PYTEST_ADDOPTS", None)
    _REPORT.write_text("{}")
    process = multiprocessing.get_context("fork").Process(target=_run_pytest, args=[arguments])
    process.start()
    process.join()
    return {test: Outcome(**outcome) for test, outcome in orjson.loads(_REPORT.read_bytes()).items()}
