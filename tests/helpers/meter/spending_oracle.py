"""An independent model of the bill and budgets that a server must report.

It computes them from the API objects that exist over time.

The model imports nothing from the server and never reads the server's ledgers. It applies the documented
rules using exact fractions. A namespace's spending for a day is rounded down once, to billionths, and is
attributed to the quotas and labels that the namespace had at the end of that day, or when it was first corrected.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from fractions import Fraction
from typing import Any, NamedTuple

Object = dict[str, Any]
Amounts = dict[str, Fraction]
"""Amounts keyed by metric. Depending on the context, they are rates, or rates multiplied by hours."""

Pair = frozenset[str]
"""The names of a binding's quotas. It is empty for what runs without any."""

METRICS = ("cost", "cpu", "example.com/seats")
"""The metrics that the oracle knows how to compute."""
BILLING_LABELS = ("team", "department", "cost-center")

_SUFFIXES = {"n": "e-9", "u": "e-6", "m": "e-3", "k": "e3", "M": "e6"}
_MICROSECOND = timedelta(microseconds=1)


class Quota(NamedTuple):
    """The model's view of a quota. `name` and `parent` have the form `namespace/name`."""

    name: str
    uid: str
    parent: str
    is_per_namespace: bool


class Owners(NamedTuple):
    quotas: frozenset[Quota]
    labels: Mapping[str, str]


class Row(NamedTuple):
    """Identifies a row of a daily bill. `correction` is the name of a Correction, or empty for ordinary spending."""

    name: str
    date: date
    correction: str = ""


class Account(NamedTuple):
    """The unit that spending is tracked for: a whole namespace, or only its workloads that are bound to one quota."""

    namespace: str
    bound_to: str = ""


class Item(NamedTuple):
    """A price in a cluster. `choice` is the node pool, machine type or volume type that has the price, if any."""

    cluster: str
    metric: str
    choice: str
    unit_price: Fraction


@dataclass
class Cluster:
    """A snapshot of all objects at one point in time. `workloads` contains the Shoots and the claims.

    `pod_prices` is the `spec.prices` of the Meter for pods.
    """

    namespaces: Mapping[str, Object]
    profile: Object
    quotas: Sequence[Object]
    bindings: Sequence[Object]
    workloads: Sequence[Object]
    pod_prices: Sequence[Object] = ()


@dataclass
class _Day:
    owners: Owners
    exact: Amounts = field(default_factory=dict)
    quantities: dict[Item, Fraction] = field(default_factory=lambda: defaultdict(Fraction))
    is_pinned: bool = False

    @property
    def spent(self) -> Amounts:
        rounded = {metric: round_down(amount, 10**9) for metric, amount in self.exact.items()}
        return {metric: amount for metric, amount in rounded.items() if amount}


class _Correction(NamedTuple):
    """A Correction for `day`, with each account's share and that day's owners when it was booked."""

    name: str
    day: date
    booked: date
    shares: Mapping[Account, tuple[Amounts, Owners]]


class SpendingOracle:
    """Tracks the expected spending.

    Call `observe` after every change to the cluster, and `advance` when time passes.
    """

    def __init__(self, start: datetime) -> None:
        self.now = start
        self.owners: dict[Account, Owners] = {}
        self.days: dict[tuple[Account, date], _Day] = {}
        self.corrections: list[_Correction] = []
        self._rates: dict[Account, Amounts] = {}
        self._pair_rates: dict[tuple[str, Pair], Amounts] = {}
        self._pairs: dict[tuple[str, date], dict[Pair, Amounts]] = defaultdict(lambda: defaultdict(dict))
        """What each namespace and day still owes under each pair."""
        self._items: dict[Account, list[tuple[Item, Fraction]]] = defaultdict(list)
        self._budgets: dict[tuple[Quota, str, date], Amounts] = defaultdict(dict)
        """The spending that counts against each budget, keyed by quota, namespace and first day of the period."""

    def observe(self, cluster: Cluster) -> None:
        selectors = _selectors(cluster.quotas)
        for name, namespace in cluster.namespaces.items():
            labels = namespace["metadata"].get("labels", {})
            quotas = (quota for quota, wanted in selectors.items() if wanted <= set(labels.items()))
            billed = {key: labels[key] for key in BILLING_LABELS if key in labels}
            self.owners[Account(name)] = Owners(frozenset(quotas), billed)
        for account, owners in self.owners.items():
            if not account.bound_to and account.namespace not in cluster.namespaces:
                self.owners[account] = Owners(_remaining(owners.quotas, selectors), owners.labels)
        self._rates = defaultdict(dict)
        self._pair_rates = defaultdict(dict)
        self._items.clear()
        for workload in cluster.workloads:
            namespace = workload["metadata"]["namespace"]
            rate = rate_of(workload, cluster.profile)
            add(self._rates[Account(namespace)], rate)
            add(self._pair_rates[namespace, frozenset(quota.name for quota in _bound_quotas(workload, cluster))], rate)
            items = list(_items_of(workload, cluster))
            self._items[Account(namespace)] += items
            for quota in _bound_quotas(workload, cluster):
                self._items[Account(namespace, quota.name)] += items
                self.owners[Account(namespace, quota.name)] = Owners(frozenset([quota]), {})
                add(self._rates[Account(namespace, quota.name)], rate)
        for (account, day), stored in self.days.items():
            if day == self.now.date() and not stored.is_pinned:
                stored.owners = self.owners[account]

    def advance(self, until: datetime) -> None:
        while self.now < until:
            today = self.now.date()
            end = min(until, datetime.combine(today + timedelta(1), time(), UTC))
            hours = Fraction((end - self.now) // _MICROSECOND, 3600 * 10**6)
            for account, rate in self._rates.items():
                spent = {metric: amount * hours for metric, amount in rate.items()}
                day = self.days.setdefault((account, today), _Day(self.owners[account]))
                add(day.exact, spent)
                for item, quantity in self._items[account]:
                    day.quantities[item] += quantity * hours
                self._count_against_budgets(self.owners[account], account.namespace, today, spent)
            for (namespace, pair), rate in self._pair_rates.items():
                add(self._pairs[namespace, today][pair], {metric: amount * hours for metric, amount in rate.items()})
            self.now = end

    def hourly_items(self, account: Account) -> Fraction:
        """Returns the hourly cost of an account's line items."""
        return sum((item.unit_price * quantity for item, quantity in self._items[account]), Fraction())

    def pairs(self, namespace: str, day: date, metric: str) -> dict[Pair, Fraction]:
        """Returns what is left of a day's metric under each pair that has run. It isn't rounded."""
        return {pair: spent.get(metric, Fraction()) for pair, spent in self._pairs[namespace, day].items()}

    def correct(self, correction: Object) -> None:
        """Books a Correction that names a pair's quotas, or is a full refund, or is for a day with a single pair."""
        namespace, day, amounts = _terms(correction)
        named = list(map(_name, correction["spec"]["quotas"])) if "quotas" in correction["spec"] else None
        for pair, owed in self._pairs[namespace, day].items():
            if named is None or pair == set(named):
                add(owed, {metric: max(amount, -owed.get(metric, Fraction())) for metric, amount in amounts.items()})
        shares = {}
        for (account, when), found in self.days.items():
            is_chosen = named is None or account.bound_to in named
            if (account.namespace, when) == (namespace, day) and found.spent and (is_chosen or not account.bound_to):
                net = self.net(account, day)
                share = total(
                    [{metric: max(amount, -net.get(metric, Fraction())) for metric, amount in amounts.items()}]
                )
                shares[account] = share, found.owners
                found.is_pinned = not account.bound_to
                if is_chosen:
                    self._count_against_budgets(found.owners, namespace, day, share)
        self.corrections.append(_Correction(correction["metadata"]["name"], day, self.now.date(), shares))

    def _count_against_budgets(self, owners: Owners, namespace: str, day: date, spent: Amounts) -> None:
        for quota in owners.quotas:
            for first in (day.replace(day=1), date.min):
                sums = self._budget(quota, namespace, first)
                for metric, amount in spent.items():
                    # A credit never reduces a budget's spending below zero.
                    sums[metric] = max(sums.get(metric, Fraction()) + amount, Fraction())

    def _budget(self, quota: Quota, namespace: str, first: date) -> Amounts:
        return self._budgets[quota, namespace if quota.is_per_namespace else "", first]

    def net(self, account: Account, day: date) -> Amounts:
        """Returns an account's spending on one day, including the corrections for that day."""
        shares = (correction.shares.get(account) for correction in self.corrections if correction.day == day)
        return total([self.days[account, day].spent, *(share[0] for share in shares if share)])

    def bill(self, group_by: str, quota: str = "") -> dict[Row, Amounts]:
        """Returns the rows of the bill for all days.

        If `quota` is given, only spending attributed to it is included.
        """
        rows: dict[Row, Amounts] = defaultdict(dict)
        lines = {(account, day, ""): (found.spent, found.owners) for (account, day), found in self.days.items()}
        for correction in self.corrections:
            for account, share in correction.shares.items():
                lines[account, correction.booked, correction.name] = share
        bound = {
            (account.namespace, day, name)
            for (account, day, name), (spent, _) in lines.items()
            if account.bound_to and spent
        }
        for (account, day, correction_name), (spent, owners) in lines.items():
            if quota and all(owner.name != quota for owner in owners.quotas):
                continue
            if account.bound_to and not (quota or group_by == "quota"):
                continue  # The namespace's own account already includes this spending.
            labels = lines[Account(account.namespace), day, correction_name][1].labels
            without_quota = [] if (account.namespace, day, correction_name) in bound else [""]
            for name in _groups(group_by, account, Owners(owners.quotas, labels)) or without_quota:
                add(rows[Row(name, day, correction_name)], spent)
        return {row: spent for row, spent in rows.items() if spent}

    def quantities(self, quota: str = "") -> dict[tuple[Row, Item], Fraction]:
        """Returns the quantity of each line item, by namespace and day. `quota` is as in `bill`."""
        return {
            (Row(account.namespace, day), item): round_down(quantity, 10**9)
            for (account, day), found in self.days.items()
            if (quota in {owner.name for owner in found.owners.quotas} if quota else not account.bound_to)
            for item, quantity in found.quantities.items()
        }

    def budget_spent(self, quota: Object, namespace: str) -> Amounts:
        """Returns the spending that counts against a quota's budget, as seen from the given namespace."""
        wanted = _quota(quota)
        is_monthly = quota["spec"]["budget"]["period"] == "Month"
        first = self.now.date().replace(day=1) if is_monthly else date.min
        spent = self._budget(wanted, namespace, first)
        return {metric: amount for metric, amount in spent.items() if amount > 0}


def rate_of(workload: Object, profile: Object) -> Amounts:
    """Returns a workload's hourly spending. A Shoot must have one group of small machines with 10Gi disks."""
    spec = workload["spec"]
    if workload["kind"] == "QuotaClaim":
        is_metered = "objectRef" in spec
        return amounts_of(workload["status"].get("running", {}) if is_metered else spec["metrics"])
    machines = spec["cloud"]["aws"]["workers"][0]["autoScalerMax"]
    machine, volume = _offers(profile)
    price = number(machine["pricePerHour"]) + 10 * number(volume["pricePerGiHour"])
    return {"cpu": machines * number(machine["cpu"]), "cost": machines * price}


def _offers(profile: Object) -> tuple[Object, Object]:
    offers = profile["spec"]["aws"]["constraints"]
    machine = next(offer for offer in offers["machineTypes"] if offer["name"] == "small")
    volume = next(offer for offer in offers["volumeTypes"] if offer["name"] == "gp2")
    return machine, volume


def _items_of(workload: Object, cluster: Cluster) -> Iterator[tuple[Item, Fraction]]:
    """Yields the prices that a workload pays, each with its quantity. It never looks at `status.lineItems`."""
    spec = workload["spec"]
    if workload["kind"] == "Shoot":
        name = _name(workload["metadata"])
        machines = Fraction(spec["cloud"]["aws"]["workers"][0]["autoScalerMax"])
        machine, volume = _offers(cluster.profile)
        yield Item(name, "machines", "small", number(machine["pricePerHour"])), machines
        yield (Item(name, f"storage.{volume['class']}", "gp2", number(volume["pricePerGiHour"])), 10 * machines)
        return
    shoot = spec.get("shootRef", {}).get("name")
    place = f"{workload['metadata']['namespace']}/{shoot}" if shoot else spec.get("objectRef", {}).get("cluster")
    unpaid = dict(workload["status"].get("running", {}))
    for price in cluster.pod_prices:
        metric = price["metric"]
        pool = price.get("nodeLabels", {}).get("pool", "")
        if metric in unpaid and pool in ("", workload["status"]["node"]["labels"][0]["value"]):
            item = Item(place, metric, pool, number(price["perHour"]))
            yield item, number(unpaid.pop(metric)) / (2**30 if price.get("per") == "1Gi" else 1)


def number(quantity: str) -> Fraction:
    return Fraction(quantity[:-1] + _SUFFIXES.get(quantity[-1], quantity[-1]))


def amounts_of(quantities: Mapping[str, str]) -> Amounts:
    """Parses the quantities of the metrics in `METRICS`, and omits amounts that are zero."""
    known = {metric: number(quantities[metric]) for metric in METRICS if metric in quantities}
    return {metric: amount for metric, amount in known.items() if amount}


def round_down(amount: Fraction, steps: int) -> Fraction:
    return Fraction(amount * steps // 1, steps)


def add(sums: Amounts, more: Amounts) -> None:
    for metric, amount in more.items():
        sums[metric] = sums.get(metric, Fraction()) + amount


def total(parts: Iterable[Amounts]) -> Amounts:
    sums: Amounts = {}
    for part in parts:
        add(sums, part)
    return {metric: amount for metric, amount in sums.items() if amount}


def _terms(correction: Object) -> tuple[str, date, Amounts]:
    spec = correction["spec"]
    return spec["namespace"], date.fromisoformat(spec["date"]), amounts_of(spec["metrics"])


def _groups(group_by: str, account: Account, owners: Owners) -> list[str]:
    if group_by == "quota":
        return [quota.name for quota in owners.quotas]
    if group_by == "namespace":
        return [account.namespace]
    return [owners.labels.get(group_by.removeprefix("label:"), "")]


def _name(reference: Object) -> str:
    return f"{reference['namespace']}/{reference['name']}"


def _quota(quota: Object) -> Quota:
    metadata = quota["metadata"]
    spec = quota["spec"]
    parent = _name(spec["parentRef"]) if "parentRef" in spec else ""
    return Quota(_name(metadata), metadata["uid"], parent, spec["scope"] == "project")


def _selectors(quotas: Sequence[Object]) -> dict[Quota, set[tuple[str, str]]]:
    """Returns the namespace labels that each quota requires, including the labels that its parent requires.

    A child quota is omitted unless its parent exists and is shared.
    """
    own = {
        _quota(quota): set(quota["spec"]["namespaceSelector"].get("matchLabels", {}).items())
        for quota in quotas
        if "namespaceSelector" in quota["spec"]
    }
    roots = {quota.name: labels for quota, labels in own.items() if not (quota.parent or quota.is_per_namespace)}
    return {
        quota: labels | roots.get(quota.parent, set())
        for quota, labels in own.items()
        if not quota.parent or quota.parent in roots
    }


def _remaining(quotas: frozenset[Quota], existing: Iterable[Quota]) -> frozenset[Quota]:
    """Returns the quotas that still apply to a deleted namespace. Both the quota and its parent, if any, must exist."""
    kept = quotas.intersection(existing)
    names = {quota.name for quota in kept}
    return frozenset(quota for quota in kept if not quota.parent or quota.parent in names)


def _bound_quotas(workload: Object, cluster: Cluster) -> Iterator[Quota]:
    reference = workload["spec"].get("cloud", workload["spec"]).get("secretBindingRef", {})
    wanted = f"{workload['metadata']['namespace']}/{reference.get('name')}"
    by_name = {_name(quota["metadata"]): quota for quota in cluster.quotas}
    for binding in cluster.bindings:
        if _name(binding["metadata"]) == wanted:
            yield from (_quota(by_name[_name(quota)]) for quota in binding.get("quotas", ()))
