"""The meter's rule, with a cluster, webhook calls and controllers whose steps interleave at random."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import reduce
from itertools import count
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.model.usage import Usage
from apis.meta.types.units import Nanos
from quotaapi.meter.claims import rule
from quotaapi.meter.claims.rule import NOTHING, AdmittedRequest, ClaimState, Reservations, Version

RESERVATION_SECONDS = 45.0
DEADLINE = 34.0
"""The price of a pod that has finished. Every other price includes it."""

amounts = st.dictionaries(st.sampled_from("ab"), st.integers(1, 4))
versions = st.builds(Version, st.sampled_from("uv"), st.sampled_from(["1", "2"]))
bases = st.none() | st.builds(Version, st.sampled_from("uv"), st.sampled_from(["", "1", "2"]))
writes = st.builds(AdmittedRequest, st.sampled_from("0123456789"), bases, amounts)
states = st.builds(
    ClaimState,
    amounts,
    amounts,
    st.lists(writes, max_size=rule.MAX_REQUESTS).map(tuple),
    amounts,
    uid=st.sampled_from(["", "u", "v"]),
)


@dataclass
class Flight:
    """An admitted request on its way to etcd."""

    base: Version
    price: Usage
    deadline: float


def in_spec(after: ClaimState, before: ClaimState) -> ClaimState:
    """Returns the claim between the two requests that store `after`."""
    return replace(before, asked=after.asked, requests=after.requests, uid=after.uid)


class World:
    """One name in a cluster, and its claim."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.numbers = map(str, count())
        self.now = 0.0
        self.version: Version | None = None
        self.price: Usage = {}
        self.running: Usage = {}
        self.has_run: list[Usage] = [{}]
        """All that was running at any time since the claim was last written."""
        self.past: list[tuple[Version, Usage]] = []
        self.flights: list[Flight] = []
        self.starts: list[tuple[str, Usage]] = []
        self.ends: list[str] = []
        """The uids of the objects that have ended. Like a start, a watch may show an end at any later time."""
        self.finished: set[Version] = set()
        self.claim = NOTHING
        self.claim_version = 0

    def store(self, claim: ClaimState) -> int:
        assert claim.running in (self.claim.running, *self.has_run)
        self.has_run = [self.running]
        self.claim = claim
        self.claim_version += 1
        return self.claim_version

    def admit(self) -> None:
        price = {metric: Nanos(self.random.randint(1, 4)) for metric in self.random.choice(["a", "ab"])}
        base = Version(next(self.numbers), "")
        before = Usage()
        if self.past and self.random.random() < 0.6:
            base, before = self.random.choice(self.past[-2:])  # oldObject may be stale
        if base in self.finished:
            return
        if rule.excess(price, before):
            write = AdmittedRequest(next(self.numbers), base, price)
            self.store(rule.admit(self.claim, write, within_limits=self.random.random() < 0.8))
        self.flights.append(Flight(base, price, self.now + DEADLINE))

    def succeed(self) -> None:
        if not self.flights:
            return
        flight = self.flights.pop(self.random.randrange(len(self.flights)))
        expected = flight.base if flight.base.resource_version else None
        if self.now <= flight.deadline and self.version == expected:
            self.version = Version(flight.base.uid, next(self.numbers))
            self.price = flight.price
            self.past.append((self.version, self.price))

    def run(self, running: Usage) -> None:
        self.running = running
        self.has_run.append(running)

    def report(self) -> None:
        """The kubelet starts or stops the object, without a review."""
        if self.version and self.version not in self.finished:
            self.version = Version(self.version.uid, next(self.numbers))
            self.past.append((self.version, self.price))
            self.run(self.random.choice([{}, self.price]))
            if self.running:
                self.starts.append((self.version.uid, self.price))

    def finish(self) -> None:
        if self.version:
            self.version = Version(self.version.uid, next(self.numbers))
            self.price = {}
            self.past.append((self.version, self.price))
            self.finished.add(self.version)
            self.ends.append(self.version.uid)
            self.run({})

    def delete(self) -> None:
        if self.version:
            self.ends.append(self.version.uid)
        self.version = None
        self.price = {}
        self.run({})

    def late_end(self) -> None:
        """A replica acts on an end without a read. It deletes the claim in one request."""
        if self.ends and (after := rule.end(self.claim, self.random.choice(self.ends[-3:]))):
            self.has_run.append({})
            self.store(after)

    def late_start(self) -> None:
        if self.starts:
            uid, price = self.random.choice(self.starts[-3:])
            if after := rule.start(self.claim, uid, price, price):
                assert after.charged == self.claim.charged
                self.has_run.append(price)
                self.store(after)

    def wait(self) -> None:
        self.now += self.random.choice([1, 12, 35])

    def controller(self) -> Iterator[None]:
        """Yields between any two requests. Its watch lags, and its clock has an offset."""
        reservations = Reservations(RESERVATION_SECONDS)
        offset = self.random.uniform(-1e6, 1e6)
        while True:
            claim = self.claim
            claim_version = self.claim_version
            yield
            seen = {version.uid for version, _ in self.past[: self.random.randint(0, 99)]}
            stored = {write.id for write in claim.requests if write.created(seen)}
            sent = self.now + offset
            reservations.follow((write.id for write in claim.requests), sent)
            version = self.version
            price = self.price
            running = self.running
            yield
            reservations.answered(sent, self.now + offset)
            after = rule.desired_state(claim, version, price, running, stored | reservations.passed)
            if after is not claim and claim_version == self.claim_version:
                since = self.has_run
                claim_version = self.store(in_spec(after, claim))
                self.has_run = since  # Spec and status are two halves of one write.
                yield
                if claim_version == self.claim_version:
                    self.store(after)
                    continue
            yield
            self.raise_status(claim, rule.increases(claim, after))

    def raise_status(self, before: ClaimState, after: ClaimState) -> None:
        """A replica has lost a comparison, and compares single fields instead."""
        if self.claim.running == before.running != after.running:
            self.has_run.append(after.running)
            self.store(replace(self.claim, running=after.running))
        if self.claim.observed == before.observed != after.observed:
            self.store(replace(self.claim, observed=after.observed))


@given(st.integers())
def test_a_claim_always_covers_what_exists_and_equals_it_once_things_are_quiet(seed: int) -> None:
    world = World(Random(seed))
    replicas = [world.controller() for _ in range(2)]
    steps = [world.admit, world.succeed, world.report, world.finish, world.delete, world.wait]
    steps += world.late_start, world.late_end
    steps += (replica.__next__ for replica in replicas)
    weights = [world.random.randint(1, 6) for _ in steps]

    for step in world.random.choices(steps, weights, k=400):
        step()
        assert not rule.excess(world.price, world.claim.charged)
        assert len(world.claim.requests) <= rule.MAX_REQUESTS

    for _ in range(20):
        world.now += RESERVATION_SECONDS
        next(replicas[0])
    assert (world.claim.charged, world.claim.running) == (world.price, world.running)


@given(states, writes, st.booleans())
def test_admitting_lowers_nothing_and_starts_a_reservation(state, write, within_limits) -> None:
    after = rule.admit(state, write, within_limits=within_limits)

    assert after.charged == rule.maximum(state.charged, write.amounts)
    assert write.id in (write.id for write in after.requests)
    assert after.running == state.running
    assert within_limits or after.asked == state.asked


@given(states, st.none() | versions, amounts, amounts, st.sets(st.sampled_from("0123456789")))
def test_settling_never_asks_for_more_and_is_final(state, found, price, running, over) -> None:
    after = rule.desired_state(state, found, price, running, over)

    assert not rule.excess(after.asked, state.asked)
    assert not rule.excess(price, after.charged)
    assert after.running == running
    assert rule.desired_state(after, found, price, running, over) is after


@given(states, versions, amounts, amounts)
def test_the_increases_cover_the_object_and_lower_no_charge(state, found, price, running) -> None:
    after = rule.increases(state, rule.desired_state(state, found, price, running, ()))

    assert not rule.excess(rule.maximum(price, state.charged), after.charged)
    assert not rule.excess(running, after.running)
    assert in_spec(after, state) == state


def test_pending_requests_take_no_space_among_the_observed_metrics() -> None:
    claim = rule.admit(NOTHING, AdmittedRequest("1", Version("v", ""), {"invented": Nanos(1)}))

    after = rule.desired_state(claim, Version("u", "7"), {"a": Nanos(2)}, {}, ())

    assert (after.observed, after.charged) == ({"a": 2}, {"a": 2, "invented": 1})


@given(amounts)
def test_a_create_that_succeeds_needs_no_second_write(price) -> None:
    claim = rule.admit(NOTHING, AdmittedRequest("1", Version("u", ""), price))

    assert rule.desired_state(claim, Version("u", "7"), price, {}, {"1"}) is claim


@given(amounts)
def test_a_start_changes_only_the_status(price) -> None:
    claim = rule.admit(NOTHING, AdmittedRequest("1", Version("u", ""), price))

    after = rule.desired_state(claim, Version("u", "8"), price, price, {"1"})

    assert after == replace(claim, running=price)


def test_an_end_needs_no_read_unless_the_name_was_used_again() -> None:
    first = rule.admit(NOTHING, AdmittedRequest("1", Version("u", ""), {"a": Nanos(2)}))
    both = rule.admit(first, AdmittedRequest("2", Version("v", ""), {"a": Nanos(1)}))
    second = rule.desired_state(both, Version("v", "9"), {"a": Nanos(1)}, {}, {"1"})
    stale_update = rule.admit(second, AdmittedRequest("3", Version("u", "7"), {"a": Nanos(3)}))

    assert rule.end(first, "u") == NOTHING
    assert [rule.end(claim, "u") for claim in (both, second, stale_update)] == [None] * 3


def test_a_lagging_watch_does_not_restart_what_was_seen_to_stop() -> None:
    price = {"a": Nanos(2)}
    created = rule.admit(NOTHING, AdmittedRequest("1", Version("u", ""), price))

    started = rule.start(created, "u", price, price)
    assert started == replace(created, running=price)
    stopped = rule.desired_state(started, Version("u", "9"), price, {}, {"1"})

    assert rule.start(stopped, "u", price, price) is None


def test_only_the_requests_beyond_the_maximum_are_merged() -> None:
    *older, last, extra = (
        AdmittedRequest(str(number), Version("u", "1"), {f"metric-{number}": Nanos(1)})
        for number in range(rule.MAX_REQUESTS + 1)
    )

    full = reduce(rule.admit, (*older, last), NOTHING)

    assert full.requests == (*older, last)
    merged = AdmittedRequest(extra.id, None, {**last.amounts, **extra.amounts})
    assert rule.admit(full, extra).requests == (*older, merged)


def test_endless_retries_of_a_small_request_do_not_keep_an_earlier_large_one() -> None:
    claim = NOTHING
    reservations = Reservations(RESERVATION_SECONDS)
    for second in range(200):
        size = 100 if second == rule.MAX_REQUESTS else 1
        claim = rule.admit(claim, AdmittedRequest(str(second), Version(str(second), ""), {"a": Nanos(size)}))
        reservations.follow((write.id for write in claim.requests), second)
        reservations.answered(second, second)
        claim = rule.desired_state(claim, None, {}, {}, reservations.passed)

    assert claim.charged == {"a": 1}


def test_a_reservation_does_not_end_with_the_first_answer_of_a_cluster_that_was_stalled() -> None:
    reservations = Reservations(RESERVATION_SECONDS)
    reservations.follow(["write"], 0)

    reservations.answered(sent=40, received=100)
    reservations.answered(sent=101, received=101)
    assert not reservations.passed
    reservations.unanswered()
    reservations.answered(sent=500, received=500)
    assert not reservations.passed
    reservations.answered(sent=511, received=511)
    assert reservations.passed == {"write"}
