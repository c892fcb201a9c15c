"""Random credits, charges, refunds and undos, by day and by month, agree with `debt_model.py` on every bill.

A project has four bindings. Two are on cloud accounts, one can only have a share, and one has no quotas. They often
have the same share and spend the same. Meanwhile, totals come and go, shares are created again, and the team changes.
"""

from collections import Counter
from collections.abc import Callable
from fractions import Fraction
from math import ceil, floor
from random import Random

import pytest

from apis.meta.encoding.codec import Decoded, decode_json
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.cli.verify.revisions import RevisionRange, verify
from quotaapi.cli.verify.verifier import Verifier
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.client.corrections import Effects, parse_effects
from quotaapi.console.web.models.correction_form import spec_for_target
from quotaapi.console.web.models.correction_scope import ACCOUNT, CorrectionScope, SeveralAccounts, target_of
from tests.helpers.in_process.debt_model import Amounts, DebtModel, Pair, Payer, by_payer, in_proportion
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, an_object
from tests.helpers.status_errors import raises_status

PROJECT = "ann"
TOTALS = ("aws", "gcp")
SHARES = ("small", "large", "spare")
TEAMS = ("one", "two", "three")
MONTHS = {"2026-01": 31, "2026-02": 28}
STEPS = 90
CENT = Fraction(1, 100)
ROUNDING = Fraction(1, 10**6)


def a_bound_quota(name: str) -> Object:
    quota = a_quota(name=name, scope="secret" if name in TOTALS else "project")
    quota["spec"]["budget"] = {"period": "Once", "metrics": {"cost": "1M"}}
    return quota


def references(pair: Pair) -> list[Object]:
    return list(a_binding(quotas=filter(None, pair))["quotas"])


def pair_in(names: list[str]) -> Pair:
    short = [name.rpartition("/")[2] for name in names]
    return next((name for name in short if name in TOTALS), ""), next((name for name in short if name in SHARES), "")


def negated(amounts: Amounts) -> Amounts:
    return {payer: -amount for payer, amount in amounts.items()}


def assert_close(found: dict, expected: dict, what: object) -> None:
    assert all(abs(found.get(key, 0) - expected.get(key, 0)) < ROUNDING for key in {*found, *expected}), what


class Program:
    """Makes the same random changes in a server and in the model."""

    def __init__(self, world: World, seed: int) -> None:
        self.world = world
        self.random = Random(seed)
        bindings = {"aws": ("aws", "small"), "gcp": ("gcp", "small"), "lab": ("", "small"), "own": ("", "")}
        self.model = DebtModel(world.now, TEAMS[0], bindings)
        self.seen: Counter[str] = Counter()
        self._undoable: list[str] = []

    async def start(self) -> None:
        await self.world.have(*map(a_bound_quota, (*TOTALS, *SHARES)))
        await self.world.have(*(a_quota(name=team, scope="shared", selects={"team": team}) for team in TEAMS))
        await self.world.create_namespace(PROJECT, "", team=self.model.team)
        for name, pair in self.model.bindings.items():
            await self.world.have(a_binding(name=name, namespace=PROJECT, quotas=filter(None, pair), secret=name))
            await self.start_or_stop(name)
        await self.wait()

    async def step(self) -> None:
        changes = {self.wait: 5, self.start_or_stop: 3, self.relabel: 2, self.move: 3, self.create_again: 1}
        corrections = {self.credit: 4, self.charge: 2, self.undo: 3, self.refund: 1, self.refund_invoice: 2}
        actions = changes | corrections
        (action,) = self.random.choices(list(actions), list(actions.values()))
        await action()

    async def wait(self) -> None:
        for _ in range(self.random.choice((1, 4, 17, 40, 95))):
            self.model.step()
        self.world.now = self.model.now
        if self.random.random() < 0.7:
            await self.world.record_days()

    async def start_or_stop(self, binding: str = "") -> None:
        binding = binding or self.random.choice(list(self.model.bindings))
        if self.model.rates.pop(binding, None):
            await self.world.delete("quotaclaims", PROJECT, binding)
            return
        rate = self.random.choice(("1", "1", "2.3"))
        await self.world.have(a_claim(binding, {"cost": rate}, namespace=PROJECT, binding=binding))
        self.model.rates[binding] = Fraction(rate)

    async def relabel(self) -> None:
        self.model.team = self.random.choice(TEAMS)
        await self.world.relabel(PROJECT, team=self.model.team)

    async def move(self) -> None:
        binding = self.random.choice((*TOTALS, "lab"))
        total = self.random.choice((binding, binding, binding, "")) if binding in TOTALS else ""
        await self._bind(binding, (total, self.random.choice((*SHARES, "small", ""))))

    async def _bind(self, binding: str, pair: Pair) -> None:
        self.model.bindings[binding] = pair
        bindings = self.world.registry.served["crosssecretbindings"]
        await bindings.patch(USER, PROJECT, binding, lambda old: old | {"quotas": references(pair)}, WriteOptions())

    async def create_again(self) -> None:
        """Replaces a share between two days, because a day only has one owner of that name."""
        model = self.model
        share = self.random.choice([line.payer.share for line in model.spending()]) or "small"
        users = {name: pair for name, pair in model.bindings.items() if pair[1] == share}
        for name, (total, _) in users.items():
            await self._bind(name, (total, ""))
        day = model.today
        while model.today == day:
            model.step()
        self.world.now = model.now
        await self.world.delete("quotas", "garden-trial", share)
        await self.world.have(a_bound_quota(share))
        model.generations[share] += 1
        for name, pair in users.items():
            await self._bind(name, pair)
        self.seen["created again"] += 1

    def _spent(self) -> tuple[str, Pair]:
        """Returns a day or a month, and a pair that has spent in it."""
        line = self.random.choice(self.model.spending())
        return self.random.choice((line.date, line.date, line.date[:7])), line.payer.pair

    async def credit(self) -> None:
        date, pair = self._spent()
        owed = self.model.owed(date, lambda payer: payer.pair == pair)
        most = sum(owed.values())
        with raises_status(422, "at most"):
            await self._send(_spec(date, -(ceil(most / CENT) + 2) * CENT, references(pair)))
        if most >= 2 * CENT:
            cents = self.random.choice((ceil(most / CENT - ROUNDING), self.random.randint(1, floor(most / CENT) - 1)))
            amounts = in_proportion(-min(cents * CENT, most), owed)
            await self._correct("credit", _spec(date, -cents * CENT, references(pair)), amounts)

    async def charge(self) -> None:
        date, pair = self._spent()
        billed = self.model.billed(date, pair)
        if billed and min(billed.values()) > CENT:
            amount = self.random.randint(1, 3000) * CENT
            await self._correct("charge", _spec(date, amount, references(pair)), in_proportion(amount, billed))

    async def undo(self) -> None:
        if not self._undoable:
            return
        original = self.random.choice(self._undoable)
        if (left := self.model.left_after_undo(original)) < -ROUNDING:
            with raises_status(422, "spec.undoes"):
                await self._send({"undoes": original})
        elif left > ROUNDING:
            stored = await self._send({"undoes": original})
            self.model.undo(stored["metadata"]["name"], original)
            self._undoable.remove(original)
            self.seen["undo"] += 1

    async def refund(self, date: str = "") -> None:
        """Credits whatever the server says that all choices have left, without naming any quotas."""
        date = date or self._spent()[0]
        if left := sum(choice.remaining.get("cost", 0) for choice in (await self._survey(date)).choices):
            await self._correct("refund", _spec(date, Fraction(-left, 10**9)), negated(self.model.owed(date)))

    async def refund_invoice(self) -> None:
        """Chooses Full refund in the web UI's form, and then each account if it asks for one."""
        line = self.random.choice(self.model.spending())
        date = self.random.choice((line.date, line.date[:7]))
        quota = self.random.choice((*line.payer.pair, ""))
        team = self.random.choice((line.payer.team, "", ""))
        scope = CorrectionScope(quota and f"garden-trial/{quota}", team and f"team={team}")
        try:
            await self._submit(date, scope, {}, lambda payer: not quota or quota in payer.pair)
        except SeveralAccounts:
            for choice in scope.fitting((await self._survey(date)).choices):
                pair = pair_in(list(choice.accounts))
                await self._submit(date, scope, {ACCOUNT: choice.key}, lambda payer, own=pair: payer.pair == own)

    async def _submit(self, date: str, scope: CorrectionScope, fields: dict, includes: Callable[[Payer], bool]) -> None:
        form = {"spec.namespace": PROJECT, "spec.date": date, "spec.reason": "A test.", "more.direction": "refund"}
        found = await self._survey(date)
        is_running = self.model.today.startswith(date)
        target = target_of(form | fields, None, found, scope, is_running_refund=is_running)
        owed = self.model.owed(date, includes)
        assert abs(Fraction(target.largest_credit, 10**9) - sum(owed.values())) < ROUNDING
        if sum(owed.values()) < CENT or (spec := spec_for_target(form, None, found, target)) is None:
            return
        effects = parse_effects(await self._send(spec, dry_run=True))
        if scope.label and any(f"team={payer.team}" != scope.label for payer in owed if owed[payer] > ROUNDING):
            with pytest.raises(ConsoleError):
                scope.require(effects)
        else:
            scope.require(effects)
            await self._correct("invoice", spec, negated(owed))

    async def _survey(self, date: str) -> Effects:
        found = parse_effects(await self._send(_spec(date, Fraction(1), []), dry_run=True))
        remaining = {
            pair_in(list(one.accounts)): Fraction(one.remaining.get("cost", 0), 10**9) for one in found.choices
        }
        owed: Counter[Pair] = Counter()
        for payer, amount in self.model.owed(date).items():
            owed[payer.pair] += amount
        assert_close(remaining, owed, (date, remaining, owed))
        return found

    async def _correct(self, kind: str, spec: Object, amounts: Amounts) -> None:
        stored = await self._send(spec)
        name = stored["metadata"]["name"]
        self.model.correct(name, spec["date"], amounts)
        self._undoable.append(name)
        self.seen[kind] += 1
        expected: Counter[str] = Counter()
        for payer, amount in amounts.items():
            expected[payer.total] += amount
            expected[payer.share] += amount * (payer.generation == self.model.generations[payer.share])
        budgets = {one["quotaRef"]["name"]: Fraction(one["change"]) for one in stored["status"]["budgetChanges"]}
        assert_close(budgets | {"": expected[""]}, expected, (budgets, expected))

    async def _send(self, spec: Object, *, dry_run: bool = False) -> Object:
        name = f"correction-{len(self.model.corrections)}"
        print(self.world.now, name, spec, "(dry run)" * dry_run)  # noqa: T201 - pytest shows this if the test fails.
        body = Decoded(an_object("Correction", name=name, spec=spec | {"reason": "A test."}))
        written = await self.world.registry.served["corrections"].create(USER, "", body, WriteOptions(dry_run=dry_run))
        return dict(decode_json(written.body).value)

    async def compare(self) -> None:
        for month, last in MONTHS.items():
            if month <= self.model.today:
                billed = by_payer(line for line in self.model.lines() if line.billed == month)
                await self._compare(f"from={month}-01&to={month}-{last}", billed)

    async def _compare(self, days: str, billed: Amounts) -> None:
        def sums(key: Callable[[Payer], str], includes: Callable[[Payer], bool] = lambda _payer: True) -> Counter[str]:
            found: Counter[str] = Counter()
            for payer in filter(includes, billed):
                found[key(payer)] += billed[payer]
            return found

        def team(payer: Payer) -> str:
            return payer.team

        assert_close(await self._rows(f"{days}&groupBy=label:team"), sums(team), days)
        exclusive = sums(lambda payer: payer.total or payer.share or payer.team)
        assert_close(await self._rows(f"{days}&groupBy=quota", "exclusive"), exclusive, days)
        for quota in (*TOTALS, *SHARES, *TEAMS):
            by_name = sums(team, lambda payer, name=quota: name in payer)
            found = await self._rows(f"{days}&groupBy=label:team&quota=garden-trial/{quota}")
            assert_close(found, by_name, (days, quota, found, by_name))
        for share in SHARES:
            newest = (share, self.model.generations[share])
            by_uid = sums(team, lambda payer, own=newest: payer[2:] == own)
            assert_close(await self._rows(f"{days}&groupBy=label:team", quota=f"garden-trial/{share}"), by_uid, share)

    async def _rows(self, query: str, field: str = "spent", quota: str = "") -> Counter[str]:
        found: Counter[str] = Counter()
        for row in (await self.world.bill(query, quota=quota))["rows"]:
            found[row["name"].rpartition("/")[2]] += Fraction(row[field].get("cost", "0"))
        return found

    async def refund_everything(self) -> None:
        for month in {line.date[:7] for line in self.model.lines()}:
            await self.refund(month)
        assert Fraction((await self.world.bill())["total"]["spent"].get("cost", "0")) == 0
        await self._compare("from=2026-01-01", {})


def _spec(date: str, amount: Fraction, quotas: list[Object] | None = None) -> Object:
    spec = {"namespace": PROJECT, "date": date, "metrics": {"cost": f"{amount:.9f}"}}
    return spec if quotas is None else spec | {"quotas": quotas}


MORE_SEEDS = [pytest.param(seed, marks=pytest.mark.exhaustive) for seed in range(5, 200)]


@pytest.mark.parametrize("seed", [*range(5), *MORE_SEEDS])
async def test_every_bill_agrees_with_the_model_and_is_zero_after_the_last_refund(seed: int) -> None:
    async with a_world() as world:
        program = Program(world, seed)
        await program.start()
        for number in range(1, STEPS + 1):
            await program.step()
            if number % 30 == 0:
                await program.compare()
        await program.refund_everything()

        violations: list[object] = []
        backend = world.registry.backend
        await verify(backend, RevisionRange(1, backend.revision), Verifier(), violations.append)

    assert violations == []
    assert len(program.seen) >= 4
