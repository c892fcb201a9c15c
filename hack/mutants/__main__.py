"""Runs the tests against a random sample of mutants.

The first command copies the repository to FOLDER, which also keeps the results. Later commands only update the tests
in that copy. You can interrupt `sample`, and repeat it to continue.
"""

import argparse
import os
import random
import re
import shutil
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

import orjson

from hack.mutants.probes import Probes, replaced
from hack.mutants.running import run_tests
from hack.mutants.sampling import Mutant, modules, mutants

_ROOT = Path(__file__).resolve().parents[2]
# For each round: whether its tests need servers, and the maximum numbers of files, of tests and of seconds.
_ROUNDS = ((False, 2, 100, 1), (False, 8, 300, 3), (True, 4, 4, 3), (False, 40, 2000, 20), (True, 12, 60, 60))


def _load(name: str) -> dict[str, Any]:
    path = Path(f"{name}.json")
    return dict(orjson.loads(path.read_bytes())) if path.exists() else {}


def _save(name: str, entries: dict[str, Any]) -> None:
    Path(f"{name}.json").write_bytes(orjson.dumps(entries))


def _trace(tests: Sequence[str]) -> None:
    with replaced(Probes(modules()).sources):
        outcomes = run_tests("-m", "not exhaustive", *tests)
    passed = {test: outcome for test, outcome in outcomes.items() if not outcome.error}
    # Earlier traces may have parameters that a test no longer has, and pytest would refuse those.
    functions = {test.partition("[")[0] for test in outcomes}
    others = {test: trace for test, trace in _load("traces").items() if test.partition("[")[0] not in functions}
    _save("traces", others | passed)
    print(f"{len(passed)} of {len(outcomes)} tests passed, and will be used. See {Path('pytest.log').resolve()}.")


def _file(test: str) -> str:
    return test.partition("::")[0]


def _rounds(mutant: Mutant, probes: Probes, traces: dict[str, Any]) -> Iterator[list[str]]:
    """Chooses the tests for each round, among those that reach the mutant.

    It prefers tests that are fast, that reach much of the mutant's module, and whose paths resemble the module's.
    """
    wanted = probes.at(Path(mutant.module), mutant.line)
    in_module = probes.at(Path(mutant.module), line=0)
    durations = {test: trace["seconds"] for test, trace in traces.items() if not wanted.isdisjoint(trace["hits"])}
    words = set(re.split(r"[/_.]", mutant.module))

    def cost(test: str) -> float:
        shared = words.intersection(re.split(r"[/_.]", _file(test)))
        reached = in_module.intersection(traces[test]["hits"])
        return float((durations[test] + 0.2) / 2 ** len(shared) / len(reached) ** 4)

    waiting = sorted(durations, key=cost)
    for needs_servers, max_files, max_tests, max_seconds in _ROUNDS:
        tests = [test for test in waiting if test.startswith("tests/integration/") == needs_servers]
        files = list(dict.fromkeys(map(_file, tests)))[:max_files]
        tests = [test for test in tests if _file(test) in files][:max_tests]
        while sum(durations[test] for test in tests[:-1]) > max_seconds:
            tests.pop()
        if tests:
            yield sorted(tests, key=lambda test: files.index(_file(test)))
        waiting = [test for test in waiting if test not in tests]


def _attack(mutant: Mutant, name: str, tests: Sequence[str]) -> dict[str, str]:
    """Runs tests against a mutant. A timeout isn't a kill, because the machine may just be busy."""
    path = Path(mutant.module)
    with replaced({path: mutant.apply(path.read_text())}):
        outcomes = run_tests("--exitfirst", *tests)
    for test, outcome in outcomes.items():
        if outcome.error:
            verdict = "timed out" if "from pytest-timeout" in outcome.error else f"killed by {name} tests"
            return {"verdict": verdict, "test": test, "error": outcome.error}
    return {"verdict": "survived" if outcomes else "pytest failed"}


def _draw(seed: int, size: int) -> None:
    """Adds a sample to the results. It has one mutant per site, and leaves out the sites of earlier samples."""
    sites = defaultdict(list)
    for module in modules():
        for mutant in mutants(module):
            sites[mutant.site].append(mutant)
    print(f"There are {sum(map(len, sites.values()))} mutants at {len(sites)} sites.")
    chance = random.Random(seed)  # noqa: S311 - the sample must be repeatable
    unused = sorted(sites.keys() - _load("results").keys())
    drawn = (chance.choice(sites[site]) for site in chance.sample(unused, min(2 * size, len(unused))))
    chosen = islice(filter(Mutant.compiles, drawn), size)
    _save("results", _load("results") | {mutant.site: {"seed": seed, "mutant": list(mutant)} for mutant in chosen})


def _results(seed: int) -> dict[str, Any]:
    return {site: result for site, result in _load("results").items() if result["seed"] == seed}


def _sample(seed: int, size: int) -> None:
    traces = _load("traces") or sys.exit("Run `trace` first.")
    probes = Probes(modules())
    if not _results(seed):
        _draw(seed, size)
    for site, result in _results(seed).items():
        if "verdict" in result:
            continue
        mutant = Mutant(*result["mutant"])
        result["verdict"] = "not reached"
        for number, tests in enumerate(_rounds(mutant, probes, traces)):
            result.update(_attack(mutant, "further" if number else "closest", tests))
            if result["verdict"] != "survived":
                break
        _save("results", _load("results") | {site: result})
        print(f"{site} {mutant.operator}: {result['verdict']}", flush=True)
    for verdict, count in Counter(result["verdict"] for result in _results(seed).values()).most_common():
        print(f"{count:4} {verdict}")


def _retry(site: str, tests: Sequence[str]) -> None:
    """Runs more tests against one mutant, without changing its sample's score."""
    result = _attack(Mutant(*_load("results")[site]["mutant"]), "these", tests)
    if "test" in result and any(outcome.error for outcome in run_tests(result["test"]).values()):
        sys.exit(f"{result['test']} also fails without the mutant.")
    print(f"{site}: {result['verdict']}", result.get("test", ""))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m hack.mutants", description=__doc__)
    parser.add_argument("folder", metavar="FOLDER", type=Path, help="a folder outside the repository")
    commands = parser.add_subparsers(required=True)
    trace = commands.add_parser("trace", help="check that tests pass, and record which statements they reach")
    trace.add_argument("tests", nargs="+")
    trace.set_defaults(command=_trace)
    sample = commands.add_parser("sample", help="run the traced tests against a sample of mutants")
    sample.add_argument("--seed", type=int, default=1)
    sample.add_argument("--size", type=int, default=100)
    sample.set_defaults(command=_sample)
    retry = commands.add_parser("retry", help="run the given tests against a survivor")
    retry.add_argument("site", help="FILE:LINE:COLUMN, as `sample` prints it")
    retry.add_argument("tests", nargs="+")
    retry.set_defaults(command=_retry)
    arguments = vars(parser.parse_args())

    copy = arguments.pop("folder").resolve() / "quotaapi-mutants"
    if copy.is_relative_to(_ROOT):
        parser.error("FOLDER must be outside the repository")
    part = "tests" if copy.exists() else "."
    shutil.copytree(_ROOT / part, copy / part, ignore=shutil.ignore_patterns(".*", "__pycache__"), dirs_exist_ok=True)
    os.chdir(copy)
    sys.path.insert(0, str(copy))
    os.environ["PYTHONPATH"] = str(copy)
    arguments.pop("command")(**arguments)


if __name__ == "__main__":
    main()
