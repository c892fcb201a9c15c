"""Which ledger queues share a batch: those that share a ledger, directly or through others."""

import asyncio
from itertools import count

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.batching.queues import LedgerQueues, LedgerSet, Waiter
from admission.quota.batching.write_rate import WriteRate
from admission.quota.dependencies import RequiredKeys
from admission.quota.write_rules.charged_change import ChargedChange

queues = st.lists(st.frozensets(st.sampled_from("abcdefgh"), max_size=3), min_size=1, max_size=12)


def a_waiter(sequence: int, queue: LedgerSet, loop: asyncio.AbstractEventLoop) -> Waiter:
    change = ChargedChange.__new__(ChargedChange)  # only its kind and size count here
    change.size_bytes = 1
    return Waiter(change, sequence, 0.0, loop.create_future(), required_keys=RequiredKeys(exclusive=queue))


def reached_from(own: LedgerSet, others: set[LedgerSet]) -> set[LedgerSet]:
    found = {own}
    while joined := {queue for queue in others - found if any(queue & other for other in found)}:
        found |= joined
    return found


@given(entering=queues, leaving=st.sets(st.integers(0, 11)))
def test_lanes_are_connected_by_what_is_waiting_and_by_nothing_else(
    entering: list[LedgerSet], leaving: set[int]
) -> None:
    loop = asyncio.new_event_loop()
    try:
        by_ledger = LedgerQueues(125, WriteRate())
        waiters = [a_waiter(number, queue, loop) for number, queue in enumerate(entering)]
        for waiter in waiters:
            by_ledger.enter(waiter)
        for number in leaving & set(range(1, len(waiters))):
            assert by_ledger.leave(waiters[number])
        left = [waiter for waiter in waiters if waiter.is_queued]
        waiting = {waiter.required_keys.exclusive for waiter in left}

        for head in by_ledger.first_waiters():
            connected = by_ledger.connected(head)
            assert connected[0] == head.required_keys.exclusive
            assert set(connected) == reached_from(head.required_keys.exclusive, waiting)
            assert len(connected) == len(set(connected))

        for waiter in left:
            assert by_ledger.leave(waiter)
        assert not by_ledger
        assert by_ledger._queues_by_ledger == {}
    finally:
        loop.close()


@given(clients=st.integers(10, 200), data=st.data())
def test_clients_that_take_turns_fall_into_even_groups(clients: int, data: st.DataObject) -> None:
    loop = asyncio.new_event_loop()
    try:
        by_ledger = LedgerQueues(1000, WriteRate())
        ledger = frozenset("a")
        numbers = count()
        committing = data.draw(st.integers(1, clients - 1))
        arriving = clients - committing
        for _ in range(4):
            for _ in range(arriving):
                by_ledger.enter(a_waiter(next(numbers), ledger, loop))
            batch = by_ledger.oldest([ledger], committing)
            assert all(map(by_ledger.leave, batch))
            arriving = committing
            committing = len(batch)

        assert abs(arriving - committing) <= 1
    finally:
        loop.close()
