"""The everyday events. `EVENTS` lists them in the order in which they run."""

import secrets
import signal
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta
from decimal import Decimal
from http import HTTPStatus
from math import inf

from admission.enforcement.heartbeats import Heartbeat
from apis.garden.storage_keys import HEARTBEATS, month_key
from apis.garden.v1beta1.quotas.refusal_causes import QUOTA_EXCEEDED
from apis.garden.v1beta1.reports.bill import MAX_PAGE_ROWS
from apis.meta.storage.record import NO_HEADER
from hack.bench import etcd_keys, pods
from hack.bench.events.deployment import REPLICAS, Deployment
from hack.bench.events.hub import SCRAPE_SECONDS, Hub
from hack.bench.events.population import Population
from hack.bench.events.teams import FULL, Attempt
from hack.bench.members import API
from hack.bench.report import say
from hack.bench.workloads import Object, manifest
from quotaapi.meter.settings import RESERVATION_SECONDS
from storage.etcd import records

_CONTROL_SECONDS = 20
_PRICE_STEP = Decimal("0.01")
_ROUTING_SECONDS = 1
"""For how long after its death a request can still be sent over a connection to a server."""
_RELEASE_SECONDS = 10
"""How long the meter may take to release a reservation that has expired."""
_BILLED_NIGHT_SECONDS = 600
_BILL_TOLERANCE_SECONDS = 3
"""The times of bills and heartbeats are rounded to whole seconds."""


class Event:
    """Something that happens to the cluster. Only `happen` is measured, and only then do the teams work."""

    def __init__(self, hub: Hub, population: Population) -> None:
        self.hub = hub
        self.population = population
        self.notes: list[str] = []

    def prepare(self) -> None:
        """Brings about the state just before the event."""

    def happen(self) -> None:
        """Causes the event, and waits for the work that is specific to it. Raises Unsettled."""
        raise NotImplementedError

    def unavoidable(self, _refused: Sequence[Attempt]) -> list[Attempt]:
        """Returns the refusals that this event is allowed to cause."""
        return []

    def faults(self) -> Iterator[str]:
        """Checks the event's result, and yields what is wrong with it."""
        yield from ()


class Control(Event):
    def happen(self) -> None:
        time.sleep(_CONTROL_SECONDS)


class ServerRestart(Event):
    def happen(self) -> None:
        _roll(self.hub, self.hub.servers)
        _wait_for_leader(self.hub)


class MeterRestart(Event):
    def happen(self) -> None:
        _roll(self.hub, self.hub.meters)


class KilledServer(Event):
    """The server that has the most watches of claims is killed, and is restarted at once."""

    def happen(self) -> None:
        servers = self.hub.servers
        busiest = max(servers.replicas, key=self.hub.claim_watches)
        say(f"killing {busiest.process.name}")
        self._killed_at = time.monotonic()
        busiest.child.kill()
        servers.remove(busiest).child.wait()
        servers.scale_up()
        self.hub.wait_ready(servers)
        _wait_for_leader(self.hub)

    def unavoidable(self, refused: Sequence[Attempt]) -> list[Attempt]:
        """Returns the requests that the server took with it, and those that their reservations kept out."""
        later = [attempt for attempt in refused if attempt.answered >= self._killed_at]
        lost = [
            attempt
            for attempt in later
            if attempt.sent <= self._killed_at + _ROUTING_SECONDS and attempt.status >= HTTPStatus.INTERNAL_SERVER_ERROR
        ]
        return lost + _kept_out_by(lost, later)


class PriceChanges(Event):
    """The second change arrives when the first has reached a quarter of the pods."""

    def happen(self) -> None:
        population = self.population
        partly = population.size * (population.pod_cost + _PRICE_STEP / 4)

        def obstacle() -> str:
            cost = population.running_cost()
            return "" if cost >= partly else f"the pods are billed {cost} per hour, and the next change is at {partly}"

        population.set_cost(population.pod_cost + _PRICE_STEP)
        self.hub.wait(obstacle)
        say("changing the price again")
        start = time.monotonic()
        population.set_cost(population.pod_cost + _PRICE_STEP)
        population.wait_billed()
        self.notes.append(f"The second price reached all pods after {time.monotonic() - start:.0f} s.")


class NewQuota(Event):
    """A quota gives every namespace a limit on a metric that had none."""

    def happen(self) -> None:
        quotas = f"{API}/namespaces/platform/quotas"
        limits = {"pods": "1M", "limits.memory": "1Pi"}
        spec = {"scope": "project", "namespaceSelector": {"matchLabels": pods.METERED}, "metrics": limits}
        self.hub.request("POST", quotas, manifest("Quota", "everyone", spec=spec))

        def obstacle() -> str:
            conditions = self.hub.request("GET", f"{quotas}/everyone").get("status", {}).get("conditions", ())
            is_ready = any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
            return "" if is_ready else "the new quota is not ready"

        self.hub.wait(obstacle)


class MonthEnd(Event):
    """Midnight passes, the leader records the month's last day, and finance reads the bill."""

    def prepare(self) -> None:
        """Skips to just before midnight. The heartbeats move along, or the cluster would seem to have been silent."""
        hub = self.hub
        self._evening = hub.clock().replace(hour=23, minute=59, second=57)
        self._revision = etcd_keys.revision(hub.etcd)
        for replica in hub.meters.replicas:
            replica.child.send_signal(signal.SIGSTOP)
        time.sleep(1)  # for heartbeats that are on their way
        for last in _heartbeats(hub):
            body = last._replace(time=self._evening, heard=self._evening, delayed={}).encode()
            value = records.write_id(0, secrets.token_hex(8).encode()) + records.rest(NO_HEADER, body)
            etcd_keys.put_all(hub.etcd, [(last.sender.key, value)])
        revision = etcd_keys.revision(hub.etcd)

        def obstacle() -> str:
            oldest = min(hub.metric(replica, "quotaapi_cache_revision") for replica in hub.servers.replicas)
            return "" if oldest >= revision else "a server has not seen the new heartbeats"

        hub.wait(obstacle)
        hub.clock.set(self._evening)
        for replica in hub.meters.replicas:
            replica.child.send_signal(signal.SIGCONT)

    def happen(self) -> None:
        day = self._evening.date()
        _wait_recorded(self.hub, self.population, day, self._revision)
        start = time.monotonic()
        self.hub.request("GET", f"{API}/bills?to={day}&limit={MAX_PAGE_ROWS}")
        self.notes.append(f"The month's bill took {time.monotonic() - start:.1f} s.")


class Morning(Event):
    """All servers and meters start at once, after a day in which they were off. Both etcds have kept running."""

    _started_at = inf
    _listed_at = inf

    def prepare(self) -> None:
        hub = self.hub
        _stop(hub.meters)
        self._day = hub.clock().date()
        self._evening_bill = self._bill(self._day)
        _stop(hub.servers)
        (self._heard,) = (last.heard for last in _heartbeats(hub) if last.sender.meter == "pods")
        self._revision = etcd_keys.revision(hub.etcd)
        hub.clock.set(hub.clock() + timedelta(days=1))

    def happen(self) -> None:
        hub = self.hub
        start = time.monotonic()
        hub.servers.scale_up()
        hub.meters.scale_up()
        hub.wait_served()
        self.notes.append(f"The servers were ready after {time.monotonic() - start:.0f} s.")
        hub.wait_ready(hub.meters)
        self._started_at = time.monotonic()
        self.notes.append(f"The meters were ready after {self._started_at - start:.0f} s.")
        hub.wait(self._listing_meter)
        self._listed_at = time.monotonic()
        self.notes.append(f"The meters had listed the pods after {self._listed_at - start:.0f} s.")
        self.population.wait_billed()
        _wait_recorded(hub, self.population, self._day, self._revision)

    def unavoidable(self, refused: Sequence[Attempt]) -> list[Attempt]:
        """Returns the refusals of the start-up. The quota of pods that ended at night is only free after the lists."""
        return [
            attempt
            for attempt in refused
            if attempt.sent < (self._listed_at if QUOTA_EXCEEDED in attempt.causes else self._started_at)
        ]

    def _listing_meter(self) -> str:
        for replica in self.hub.meters.replicas:
            if not self.hub.metric(replica, 'quotaapi_meter_syncs_total{meter="pods",result="written"}'):
                return f"{replica.process.name} is still listing"
        return ""

    def faults(self) -> Iterator[str]:
        """Checks the bill of the day on which the hub was switched off. A single pod that was missed adds hours."""
        before = _pod_seconds(self._evening_bill)
        after = _pod_seconds(self._bill(self._day))
        already = (datetime.fromisoformat(self._evening_bill["observedTime"]) - self._heard).total_seconds()
        billed = [already + (after[name] - before[name]) / count for name, count in self.population.pods_in.items()]
        self.notes.append(f"After the last heartbeat, each pod was billed {min(billed):.0f} to {max(billed):.0f} s.")
        if wrong := sum(abs(seconds - _BILLED_NIGHT_SECONDS) > _BILL_TOLERANCE_SECONDS for seconds in billed):
            yield f"{wrong:,} namespaces were not billed ten minutes for each pod"

    def _bill(self, day: date) -> Object:
        path = f"{API}/bills?from={day}&to={day}&metrics=pods&limit={MAX_PAGE_ROWS}"
        (bill,) = self.hub.request("GET", path)["items"]
        return dict(bill)


EVENTS: dict[str, type[Event]] = {
    "control": Control,
    "server-restart": ServerRestart,
    "meter-restart": MeterRestart,
    "killed-server": KilledServer,
    "prices": PriceChanges,
    "new-quota": NewQuota,
    "month-end": MonthEnd,
    "morning": Morning,
}


def _roll(hub: Hub, deployment: Deployment) -> None:
    """Replaces the replicas with `maxSurge: 1` and `maxUnavailable: 0`. A terminating replica doesn't count."""
    with ThreadPoolExecutor() as threads:
        endings = []
        for old in list(deployment.replicas):
            deployment.scale_up(REPLICAS + 1)
            hub.wait_ready(deployment)
            endings.append(threads.submit(deployment.terminate, deployment.remove(old)))
        for ending in endings:
            ending.result()


def _stop(deployment: Deployment) -> None:
    with ThreadPoolExecutor() as threads:
        list(threads.map(deployment.terminate, [deployment.remove(old) for old in list(deployment.replicas)]))


def _wait_for_leader(hub: Hub) -> None:
    def obstacle() -> str:
        has_leader = any(hub.metric(replica, "quotaapi_leader") for replica in hub.servers.replicas)
        return "" if has_leader else "no server is the leader"

    hub.wait(obstacle, SCRAPE_SECONDS)


def _kept_out_by(lost: Sequence[Attempt], refused: Sequence[Attempt]) -> list[Attempt]:
    last = max((attempt.answered for attempt in lost if attempt.team == FULL), default=-inf)
    until = last + RESERVATION_SECONDS + _RELEASE_SECONDS
    return [attempt for attempt in refused if QUOTA_EXCEEDED in attempt.causes and attempt.sent < until]


def _wait_recorded(hub: Hub, population: Population, day: date, revision: int) -> None:
    """Waits until each namespace's history for the month of `day` has been written after `revision`."""
    wanted = {month_key(day, namespace) for namespace in population.pods_in}

    def recorded(prefix: str) -> set[str]:
        return set(etcd_keys.values(hub.etcd, prefix, keys_only=True, min_mod_revision=revision + 1))

    def obstacle() -> str:
        # The leader works in the order of the keys, and reading the whole month is expensive.
        is_done = recorded(max(wanted)) and recorded(month_key(day)) >= wanted
        return "" if is_done else f"{day} is not in the history of all namespaces"

    hub.wait(obstacle)


def _heartbeats(hub: Hub) -> list[Heartbeat]:
    stored = etcd_keys.values(hub.etcd, HEARTBEATS)
    return [Heartbeat.of_record(records.decode(key, 1, value)) for key, value in stored.items()]


def _pod_seconds(bill: Object) -> dict[str, float]:
    return {row["name"]: float(row["spent"].get("pods", 0)) * 3600 for row in bill["rows"]}
