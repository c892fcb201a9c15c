"""Runs fault and scale scenarios against whole installations under load, one after another.

Each scenario checks all responses to its clients and verifies the ledgers at every revision.
With --minutes, scenarios run in random order and at random sizes. With --full, each one runs once at
the largest supported size, which takes about two hours on two cores.
The exit code is 1 if a scenario fails.
"""

import argparse
import asyncio
import dataclasses
import random
import sys
import time
import traceback
from collections.abc import Iterator, Mapping

from tests.faults.rig import Bounds
from tests.faults.scenarios import FULL, LONG, SCENARIOS

SCENARIO_SECONDS = 1800
"""A scenario of random size that takes longer has failed."""
FULL_SECONDS = 4 * 3600

Planned = tuple[str, Bounds]

SIZES = {field.name: field.type for field in dataclasses.fields(Bounds) if field.name != "say"}


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        "hack/soak", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--minutes", type=float, default=10, help="start scenarios for this long (default: 10)")
    length.add_argument("--full", action="store_true", help="run each scenario once at its largest size")
    parser.add_argument("--seed", type=int, default=None, help="default: random")
    parser.add_argument(
        "--only", choices=sorted(SCENARIOS), action="append", help="run this scenario; repeatable (default: all)"
    )
    parser.add_argument(
        "--size",
        metavar="NAME=NUMBER",
        type=_size,
        action="append",
        default=[],
        help=f"override a size, e.g. writes=300000; repeatable. Names: {', '.join(SIZES)}",
    )
    options = parser.parse_args(arguments)
    seed = options.seed if options.seed is not None else random.SystemRandom().randrange(1 << 30)
    print(f"seed {seed}", flush=True)
    names = options.only or sorted(SCENARIOS)
    rng = random.Random(seed)
    if options.full:
        planned = ((name, dataclasses.replace(FULL.get(name, LONG), seed=seed)) for name in names)
        return _soak(planned, dict(options.size), FULL_SECONDS)
    return _soak(_at_random(names, rng, options.minutes * 60), dict(options.size), SCENARIO_SECONDS)


def _size(text: str) -> tuple[str, float]:
    name, _, number = text.partition("=")
    if name not in SIZES:
        raise argparse.ArgumentTypeError(f"{name}: one of {', '.join(SIZES)}")
    try:
        return name, int(number) if SIZES[name] is int else float(number)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=NUMBER") from None


def _at_random(names: list[str], rng: random.Random, seconds: float) -> Iterator[Planned]:
    """Every scenario once in random order, then again, until the time is up."""
    until = time.monotonic() + seconds
    order: list[str] = []
    while time.monotonic() < until:
        order = order or rng.sample(names, len(names))
        rounds = rng.randint(2, 6)
        clients = rng.choice([4, 12, 24])
        yield (
            order.pop(),
            Bounds(
                rounds=rounds,
                pause_seconds=rng.choice([1.0, 3.0, 7.5]),
                clients=clients,
                watchers=clients * 3 + 4,
                namespaces=5 * rounds,
                shoots=10 * rounds,
                writes=2_000 * rounds,
                connections=500 * rounds,
                seed=rng.randrange(1 << 30),
            ),
        )


def _soak(planned: Iterator[Planned], sizes: Mapping[str, float], seconds: float) -> int:
    """Returns the exit code."""
    failed: list[str] = []
    runs = 0
    for name, plan in planned:
        bounds = dataclasses.replace(
            plan,
            say=lambda text: print(f"  {text}", flush=True),
            **sizes,  # type: ignore[arg-type]  # numbers; `say` is none of them
        )
        shown = dataclasses.asdict(bounds)
        del shown["say"]
        print(f"{name}: {', '.join(f'{what} {size}' for what, size in shown.items())}", flush=True)
        runs += 1
        started = time.monotonic()
        verdict = "passed"
        try:
            asyncio.run(asyncio.wait_for(SCENARIOS[name](bounds), seconds))
        except Exception:  # noqa: BLE001 -- reported; the other scenarios still run
            verdict = "FAILED"
            failed.append(f"{name} (seed {bounds.seed})")
            traceback.print_exc(file=sys.stdout)
        print(f"{name}: {verdict}, {time.monotonic() - started:.0f} s", flush=True)
    print(f"{runs} scenarios, {len(failed)} failed: {', '.join(failed) or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
