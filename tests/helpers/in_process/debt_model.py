"""A model of what one project owes, which shares no code with the server.

Each line of spending or of a correction has a `Payer`: a team, with the total and the share of a binding. A day belongs
to the team that the project had at its end, or when a correction first relied on it.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from fractions import Fraction
from typing import NamedTuple

STEP = timedelta(minutes=20)
"""A third of an hour, so that the server has to round."""

Pair = tuple[str, str]
"""The names of a total and a share. Either can be empty."""


class Payer(NamedTuple):
    """`generation` counts how often the share has been created again."""

    team: str
    total: str
    share: str
    generation: int

    @property
    def pair(self) -> Pair:
        return self.total, self.share


class Line(NamedTuple):
    """`date` is the day or the month that it is for, and `billed` the month of its bill."""

    payer: Payer
    date: str
    billed: str
    amount: Fraction


Amounts = dict[Payer, Fraction]


def by_payer(lines: Iterable[Line], date: str = "") -> Amounts:
    sums: Amounts = defaultdict(Fraction)
    for line in lines:
        if line.date.startswith(date):
            sums[line.payer] += line.amount
    return sums


def in_proportion(amount: Fraction, weights: Amounts) -> Amounts:
    return {payer: amount * weight / sum(weights.values()) for payer, weight in weights.items()}


class DebtModel:
    def __init__(self, now: datetime, team: str, bindings: dict[str, Pair]) -> None:
        self.now = now
        self.team = team
        self.bindings = bindings
        self.rates: dict[str, Fraction] = {}
        """The hourly cost of each binding that is in use."""
        self.generations: dict[str, int] = defaultdict(int)
        self.corrections: dict[str, list[Line]] = {}
        self._spent: dict[tuple[str, str, str, int], Fraction] = defaultdict(Fraction)
        self._teams: dict[str, str] = {}

    @property
    def today(self) -> str:
        return f"{self.now:%F}"

    def step(self) -> None:
        for binding, rate in self.rates.items():
            total, share = self.bindings[binding]
            self._spent[self.today, total, share, self.generations[share]] += rate / (timedelta(hours=1) // STEP)
        day = self.today
        self.now += STEP
        if self.today != day:
            self._teams.setdefault(day, self.team)

    def spending(self) -> list[Line]:
        return [
            Line(Payer(self._teams.get(day, self.team), *quotas), day, day[:7], amount)
            for (day, *quotas), amount in self._spent.items()
        ]

    def lines(self) -> list[Line]:
        return [*self.spending(), *(line for lines in self.corrections.values() for line in lines)]

    def owed(self, date: str, includes: Callable[[Payer], bool] = lambda _payer: True) -> Amounts:
        """Returns the largest credit for each payer. For a day, that can't exceed what is left of its month."""
        lines = self.lines()
        of_month = by_payer(lines, date[:7])
        owed = {payer: min(amount, of_month[payer]) for payer, amount in by_payer(lines, date).items()}
        return {payer: amount for payer, amount in owed.items() if amount > 0 and includes(payer)}

    def billed(self, date: str, pair: Pair) -> Amounts:
        """Returns what a charge is divided by. It ignores the corrections for the whole month."""
        of_days = (line for line in self.lines() if len(line.date) > 7)
        return {payer: amount for payer, amount in by_payer(of_days, date).items() if amount and payer.pair == pair}

    def correct(self, name: str, date: str, amounts: Amounts) -> None:
        if self.today.startswith(date) and any(line.date == self.today for line in self.spending()):
            self._teams.setdefault(self.today, self.team)
        self.corrections[name] = [Line(payer, date, self.today[:7], amount) for payer, amount in amounts.items()]

    def left_after_undo(self, name: str) -> Fraction:
        """Returns the least that a payer of a charge would have left. It is negative if the undo must be refused."""
        charged = [line for line in self.corrections[name] if line.amount > 0]
        return min((self.owed(line.date).get(line.payer, 0) - line.amount for line in charged), default=Fraction(1))

    def undo(self, name: str, original: str) -> None:
        lines = self.corrections[original]
        self.corrections[name] = [line._replace(billed=self.today[:7], amount=-line.amount) for line in lines]
