"""The dates that a dry run announces are the ones that the Shoots get, and no other Shoot's date moves.

A project has two bindings, which share their quotas. Times are in days. Budgets, whose deadlines apply on top, are
left out.
"""

import asyncio
import re
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import partial
from random import Random

import pytest

from apis.meta.errors import StatusError
from apis.meta.types.times import parse_rfc3339
from tests.helpers.in_process.trial import PROJECT, Trial, a_trial
from tests.helpers.in_process.world import START
from tests.helpers.objects.builders import a_binding, a_quota

type Update = Callable[..., Awaitable[Sequence[str]]]

BINDINGS = ("binding", "second")
SHARES = ("each", "large")
# With so few values, a date often falls exactly on the end of a lifetime.
DAYS = (None, 3, 7, 14, 21, 28, 42)
MACHINE_TYPES = (None, None, ["small"], ["large"])
STEPS = 60


def announced(warnings: Sequence[str]) -> dict[str, float | None]:
    """Returns the date that the warnings give for each Shoot that they name. A Shoot must not get two."""
    dates: dict[str, float | None] = {}
    for name, time in re.findall(rf"{PROJECT}/(shoot-\d+)(?: \(expires (\S+)\))?", " ".join(warnings)):
        date = (parse_rfc3339(time) - START) / timedelta(days=1) if time else None
        assert dates.setdefault(name, date) == date
    return dates


def an_update(random: Random, trial: Trial) -> Update:
    if random.random() < 0.4:
        quotas = filter(None, (random.choice((*SHARES, None)), random.choice(("total", None))))
        return partial(trial.bind, *quotas, binding=random.choice(BINDINGS))
    spec = {"clusterLifetimeDays": random.choice(DAYS), "machineTypes": random.choice(MACHINE_TYPES)}
    return partial(trial.edit_quota, random.choice((*SHARES, "total")), **spec)


async def stir(random: Random, trial: Trial, number: int, grants: list[str]) -> None:
    """Makes a random change that isn't checked itself. The server may refuse it."""
    today = (trial.world.now - START).days
    days = random.choice(DAYS)
    date = days and today + days
    match random.choice(("create", "create", "create", "date", "grant", "grant", "revoke", "wait")):
        case "create":
            await trial.create(f"shoot-{number}", random.choice((None, date)), random.choice(BINDINGS))
        case "date" if shoots := sorted(await trial.dates()):
            await trial.set_date(date, random.choice(shoots))
        case "grant":
            await trial.grant(random.choice((4, 7, 14)), f"grant-{number}", random.choice(SHARES))
            grants.append(f"grant-{number}")
        case "revoke" if grants:
            await trial.revoke(grants.pop(random.randrange(len(grants))))
        case "wait":
            await trial.wait(random.choice((1, 2, 6)))


async def check(trial: Trial, update: Update) -> list[str]:
    """Makes an update after its dry run, and returns the warnings about Shoots."""
    before = await trial.dates()
    try:
        warnings = [warning for warning in await update(dry_run=True) if "existing Shoot" in warning]
    except StatusError:
        return []
    await update()
    after = await trial.dates()
    assert after == before | announced(warnings), warnings
    moves = [warning for warning in warnings if "machine type" not in warning]
    assert announced(moves).keys() == {name for name in after if after[name] != before[name]}, warnings
    return warnings


async def play(seed: int) -> Counter[str]:
    """Returns how many warnings announced a move in each direction."""
    random = Random(seed)
    grants: list[str] = []
    seen: Counter[str] = Counter()
    async with a_trial() as trial:
        large = a_quota(name="large", scope="project", days=28)
        await trial.world.have(large, a_binding(name="second", quotas=["large", "total"]))
        for step in range(STEPS):
            for number in (2 * step, 2 * step + 1):
                with suppress(StatusError):
                    await stir(random, trial, number, grants)
            if step == STEPS * 2 // 3:
                await trial.end_access(random.choice(BINDINGS))
            for warning in await check(trial, an_update(random, trial)):
                seen.update(word for word in ("earlier", "later", "no longer expire") if word in warning)
    return seen


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 10))])
def test_shoots_get_the_dates_that_the_dry_run_announced(seed: int) -> None:
    seen = asyncio.run(play(seed))

    assert min(seen["earlier"], seen["later"] + seen["no longer expire"]) > 0, seen
