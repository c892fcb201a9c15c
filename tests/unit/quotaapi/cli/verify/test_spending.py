"""The verification finds spending and history that differ from the charges over time."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from apis.garden.storage_keys import HISTORY, history_prefix
from apis.meta.storage.record import Record
from quotaapi.cli.verify.verifier import Verifier
from tests.builders import a_binding, a_claim, a_quota
from tests.fakes.leader_replica import QUOTA, USAGE
from tests.fakes.quota_simulator import QuotaSimulator

Records = dict[str, Record]
Tampering = Callable[[Records], object]
OLDER, NEWER = (history_prefix(USAGE) + day for day in ("2026-01-02", "2026-01-05"))


def two_revisions() -> tuple[Records, Records]:
    simulator, states = QuotaSimulator(), []
    simulator.put(a_quota())
    simulator.put(a_binding(quotas=["quota"]))
    for cpus in "123":
        simulator.put(a_claim(metrics={"cpu": cpus}))
        simulator.now += timedelta(hours=61)
        states.append(dict(simulator.records))
    return states[1], states[2]


def spending(key: str, change: Callable[[dict[str, object]], object]) -> Tampering:
    def tamper(records: Records) -> None:
        header = records[key].header
        stored = dict(header.spending or {})
        change(stored)
        records[key] = replace(records[key], header=replace(header, spending=stored or None))

    return tamper


def one_more(key: str, column: int) -> Tampering:
    def tamper(records: Records) -> None:
        sums = dict((records[key].header.spending or {})["sums"])
        sums["cpu"] = " ".join(
            str(int(n) + (i == column)) for i, n in enumerate(sums["cpu"].split())
        )
        spending(key, lambda stored: stored.update(sums=sums))(records)

    return tamper


def another_day(records: Records) -> None:
    records[NEWER] = replace(records[NEWER], body=records[NEWER].body.replace(b'000"', b'001"'))


@pytest.mark.parametrize(
    ("tamper", "what"),
    [
        (lambda _: None, None),
        (one_more(USAGE, 0), "cpu spent on the day"),
        (one_more(USAGE, 1), "cpu spent in the month"),
        (one_more(QUOTA, 2), "cpu spent in total"),
        (another_day, "cpu spent on 2026-01-03"),
        (lambda records: records.pop(NEWER), "cpu spent on 2026-01-03"),
        (lambda records: records.pop(OLDER), "history"),
        (spending(USAGE, dict.clear), "spending"),
        (spending(QUOTA, lambda stored: stored.update(at=0)), "time of spending"),
    ],
)
def test_each_write_is_checked_to_the_last_unit(tamper: Tampering, what: str | None) -> None:
    (before, after), verifier = two_revisions(), Verifier()
    assert verifier.load(1, (r for key, r in before.items() if not key.startswith(HISTORY))) == []
    tamper(after)

    changes = [(key, after.get(key)) for key in before | after if after.get(key) != before.get(key)]
    found = [violation.what for violation in verifier.apply(2, changes)]

    assert what in found if what else found == []


@pytest.mark.parametrize(
    ("tamper", "is_right"),
    [
        (lambda _: None, True),
        (one_more(USAGE, 1), False),
        (one_more(USAGE, 2), False),
        (another_day, False),
        (lambda records: records.pop(OLDER), False),
    ],
)
def test_the_days_must_add_up_to_the_ledger(tamper: Tampering, *, is_right: bool) -> None:
    (_, records), verifier = two_revisions(), Verifier()
    tamper(records)

    verifier.load(1, (r for key, r in records.items() if not key.startswith(HISTORY)))
    verifier.spending.add_history(r for key, r in records.items() if key.startswith(HISTORY))

    assert (verifier.check_history(1) == []) == is_right
