"""Adds up spending from etcd's history of Shoots, claims and bindings. Of a ledger it reads only its time."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, date, datetime, time, timedelta

from apis.garden.storage_keys import IDLE_SPENDING, parse_object_key
from apis.garden.v1beta1.metric_names import CLAIM_COUNT
from apis.meta.storage.record import Record
from apis.meta.types.quantity import nanos_of
from storage.interface import RawEvent
from tests.harness.api import Object

_MILLISECOND = timedelta(milliseconds=1)

Account = tuple[str, str]
"""The name of a quota, and a project."""


class SpendingOracle:
    """Nanos times milliseconds, for each account and day. `selected` has the quotas with a selector, by project."""

    def __init__(self, selected: Mapping[str, Iterable[str]]) -> None:
        self.days: dict[Account, dict[date, Counter[str]]] = defaultdict(
            lambda: defaultdict(Counter)
        )
        self.times: set[int] = set()
        self.repricings = 0
        self.states: set[bool] = set()
        """Whether claims of a cluster were seen running, and not running."""
        self._selected = selected
        self._charged: dict[str, tuple[Record, str, str, Counter[str]]] = {}
        self._bindings: dict[tuple[str, str], list[str]] = {}
        self._used: dict[Account, Counter[str]] = {}
        self._at: dict[Account, int] = {}

    def apply(self, events: Iterable[RawEvent]) -> None:
        """Follows one revision. An account whose charges change must get a time that is not earlier."""
        times = dict(time for event in events for time in self._note(event.key, event.record))
        used: dict[Account, Counter[str]] = defaultdict(Counter)
        for _, project, binding, charge in self._charged.values():
            for quota in (
                *self._bindings.get((project, binding), ()),
                *self._selected.get(project, ()),
            ):
                used[quota, project].update(charge)
        for account in used.keys() | self._used.keys():
            if used[account] != self._used.get(account, Counter()):
                self._run(account, times[account])
        self._used = used
        self.times.update(times.values())

    def finish(self, now: int) -> None:
        for account in self._at:
            self._run(account, now)

    def _note(self, key: str, record: Record | None) -> Iterator[tuple[Account, int]]:
        resource, project, name = parse_object_key(key) or ("", "", "")
        if record is not None and (resource == "quotausages" or key.startswith(IDLE_SPENDING)):
            project, name = key.split("/")[-2:]
            yield (name.partition(".")[2], project), (record.header.spending or {})["at"]
        elif resource == "crosssecretbindings" and record is not None:
            self._bindings[project, name] = [q["name"] for q in record.object().get("quotas", ())]
        elif resource in ("shoots", "quotaclaims"):
            before = self._charged.pop(key, None)
            if record is not None:
                self.repricings += before is not None and before[0].body == record.body
                if "objectRef" in record.object()["spec"]:
                    self.states.add(bool(_spends(record)))
                self._charged[key] = record, project, _binding_of(record.object()), _spends(record)

    def _run(self, account: Account, until: int) -> None:
        since = self._at.get(account, until)
        assert since <= until, f"the time of {account} went back"
        start, end = (datetime.fromtimestamp(each / 1000, UTC) for each in (since, until))
        while start < end:
            stop = min(end, datetime.combine(start.date() + timedelta(1), time(), UTC))
            for metric, nanos in self._used.get(account, {}).items():
                self.days[account][start.date()][metric] += nanos * ((stop - start) // _MILLISECOND)
            start = stop
        self._at[account] = until


def _spends(record: Record) -> Counter[str]:
    """Returns what an object spends. For a claim it is taken from the object, and not from its header."""
    obj, amounts = record.object(), record.header.charge or {}
    if obj["kind"] == "QuotaClaim":
        amounts = obj["status"].get("running" if "objectRef" in obj["spec"] else "charged")
        amounts = amounts | {CLAIM_COUNT: "1"} if amounts else {}
    return Counter({metric: nanos_of(amount) for metric, amount in amounts.items()})


def _binding_of(obj: Object) -> str:
    name: str = obj["spec"].get("cloud", obj["spec"]).get("secretBindingRef", {}).get("name", "")
    return name
