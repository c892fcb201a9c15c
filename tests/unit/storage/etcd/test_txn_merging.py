"""Which transactions are merged, and the resulting request."""

from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from apis.meta.storage.record import Header
from apis.meta.storage.transaction import Delete, Put, TooLarge, Transaction
from storage.etcd import records, wire
from storage.etcd.txn_merging import Group, Pending, TxnLimits, next_group, prepare

PREFIX = b"/registry/"
ID = b"0123456789abcdef"
NOBODY: Any = None
SMALL = TxnLimits(operations=8, request_bytes=2000)


def waiting(transaction: Transaction, limits: TxnLimits = SMALL) -> Pending:
    return prepare(transaction, NOBODY, prefix=PREFIX, arrived=0.0, limits=limits)


def create(*keys: str, size: int = 2) -> Transaction:
    return Transaction(dict.fromkeys(keys, 0), [Put(key, b"x" * size) for key in keys])


def request(group: Group) -> dict[str, Any]:
    decoded: dict[str, Any] = wire.decode(group.request(ID, epoch_name=wire.b64(b"epoch"), epoch_revision=3))
    return decoded


def key(name: str) -> str:
    return wire.b64(PREFIX + name.encode()).decode()


transactions = st.builds(
    lambda guards, written: Transaction(
        guards, [Delete(k) if guards[k] and delete else Put(k, b"body") for k, delete in written.items() if k in guards]
    ),
    st.dictionaries(st.sampled_from("abcdefgh"), st.integers(0, 2), min_size=1, max_size=5),
    st.dictionaries(st.sampled_from("abcdefgh"), st.booleans(), max_size=4),
)


@given(st.lists(transactions, max_size=20))
def test_a_group_is_within_its_limits_and_its_members_do_not_conflict(given_transactions: list[Transaction]) -> None:
    members = [waiting(transaction) for transaction in given_transactions]
    group, left = next_group(members, SMALL)
    assert sorted(map(id, group.members + left)) == sorted(map(id, members))
    assert len(group.guards) <= SMALL.guards
    assert len(group.written) == sum(len(m.transaction.writes) for m in group.members)
    for one in group.members:
        for other in group.members:
            if one is not other:
                assert one.written.isdisjoint(other.transaction.guards)
                for k in one.transaction.guards.keys() & other.transaction.guards.keys():
                    assert one.transaction.guards[k] == other.transaction.guards[k]


small_creates = st.sets(st.sampled_from("abcdefghijklmnop"), min_size=1, max_size=2).map(
    lambda keys: create(*sorted(keys))
)


@given(st.lists(small_creates | transactions, min_size=12, max_size=20), st.booleans())
@example([create("a"), create("a", "b"), create("b"), create("c")], False)
def test_transactions_with_a_shared_key_keep_their_order(given_transactions: list[Transaction], is_small: bool) -> None:
    """A transaction can only overtake another while the group has space left, so many of these have few keys."""
    members = [waiting(transaction) for transaction in given_transactions]
    group, left = next_group(members, SMALL if is_small else TxnLimits())
    place = {id(m): n for n, m in enumerate(members)}
    for late in group.members:
        for early in left:
            if place[id(early)] < place[id(late)]:
                assert early.transaction.guards.keys().isdisjoint(late.transaction.guards)
    assert [place[id(m)] for m in left] == sorted(place[id(m)] for m in left)


@given(st.lists(transactions, min_size=1, max_size=20))
def test_every_group_has_at_least_one_transaction(given_transactions: list[Transaction]) -> None:
    left = [waiting(transaction) for transaction in given_transactions]
    while left:
        group, rest = next_group(left, SMALL)
        assert group.members
        assert len(rest) < len(left)
        left = rest


@given(st.lists(transactions, min_size=1, max_size=10))
def test_outcomes_have_the_positions_of_the_request(given_transactions: list[Transaction]) -> None:
    group, _ = next_group([waiting(transaction) for transaction in given_transactions], SMALL)
    order = [
        wire.unb64(op.get("request_put", op.get("request_delete_range"))["key"]) for op in request(group)["success"]
    ]
    told: dict[bytes, int] = {}
    for _, committed in group.committed(9):
        told |= {PREFIX + k.encode(): r.position for k, r in committed.records.items()}
        told |= {PREFIX + k.encode(): v - 9000 for k, v in committed.deleted.items()}
    if group.bumps_epoch:
        assert order.pop() == b"epoch"
    assert told == {name: position for position, name in enumerate(order)}


def test_the_request_compares_and_writes_what_it_should() -> None:
    group, _ = next_group(
        [
            waiting(Transaction({"a": 0, "s": 5}, [Put("a", b"A", Header({"cpu": "1"}))])),
            waiting(Transaction({"b": 4, "s": 5}, [Delete("b")])),
        ],
        SMALL,
    )
    sent = request(group)
    assert sent["compare"] == [
        {"key": wire.b64(k).decode(), "target": "MOD", "result": "EQUAL", "mod_revision": str(r)}
        for k, r in ((b"epoch", 3), (PREFIX + b"a", 0), (PREFIX + b"s", 5), (PREFIX + b"b", 4))
    ]
    put, delete, epoch = sent["success"]
    stored = records.decode("a", 9, wire.unb64(put["request_put"]["value"]))
    assert put["request_put"]["key"] == key("a")
    assert stored == next(iter(group.committed(9)))[1].records["a"]
    assert records.txn_id_of(wire.unb64(put["request_put"]["value"])) == ID
    assert delete == {"request_delete_range": {"key": key("b")}}
    assert epoch["request_put"]["key"] == wire.b64(b"epoch").decode()
    raised = wire.unb64(epoch["request_put"]["value"])
    assert (records.txn_id_of(raised), records.decode("f", 9, raised).position) == (ID, 2)
    assert sent.keys() == {"compare", "success"}


@pytest.mark.parametrize(
    ("transactions", "raises"),
    [
        ([create("a")], True),
        ([Transaction({"a": 3}, [Delete("a")])], True),
        ([Transaction({"a": 3}, [Put("a", b"A")])], False),
        ([create("b"), Transaction({"a": 3}, [Put("a", b"A")])], False),
        ([Transaction({"a": 3}, [])], False),
    ],
    ids=["create", "delete", "update", "create beside an update", "nothing"],
)
def test_a_group_that_could_be_applied_twice_or_leaves_no_id_bumps_the_epoch(
    transactions: list[Transaction], raises: bool
) -> None:
    group, _ = next_group([waiting(transaction) for transaction in transactions], SMALL)
    assert group.bumps_epoch == raises
    writes = sum(len(transaction.writes) for transaction in transactions)
    assert len(request(group)["success"]) == writes + raises


def test_the_size_is_an_upper_bound_of_what_etcd_counts() -> None:
    """Tags and lengths in the protobuf message, counted by hand: 3 to 8 bytes per field."""
    one = waiting(create("a" * 100, size=1000), TxnLimits())
    name = len(PREFIX) + 100
    stored = records.WRITE_ID_BYTES + 2 + 1000
    compare = name + 3 + 6 + 2
    put = name + 2 + stored + 3 + 6
    assert one.size >= compare + put


def test_the_group_ends_where_the_bytes_run_out() -> None:
    members = [waiting(create(f"k{n}", size=700)) for n in range(5)]
    group, left = next_group(members, SMALL)
    assert (len(group.members), len(left)) == (2, 3)


def test_a_transaction_that_is_too_large_for_a_group_is_sent_alone() -> None:
    group, left = next_group([waiting(create("a", size=9000)), waiting(create("b"))], SMALL)
    assert (len(group.members), len(left)) == (1, 1)


def test_a_group_never_has_a_thousand_writes() -> None:
    assert TxnLimits(operations=5000).writes == 998


def test_more_than_fits_is_too_large() -> None:
    with pytest.raises(TooLarge):
        waiting(create(*"abcdefgh"))
