"""Decoding events of etcd's history with their previous values."""

import pytest

from storage.etcd import records, wire
from storage.etcd.watch import decode_history_event
from storage.interface import Expired

VALUE = wire.b64(records.empty(0, records.new_txn_id())).decode()


def _key(full: bytes) -> str:
    return full.decode()


def _kv(**fields: object) -> wire.Message:
    return {"key": wire.b64(b"a").decode(), "mod_revision": "7", **fields}


def test_the_first_value_of_a_key_has_no_previous_one() -> None:
    raw = {"kv": _kv(value=VALUE, version="1", create_revision="7")}
    assert decode_history_event(_key, raw, 0).before is None


def test_a_change_has_the_previous_value() -> None:
    before = {"key": wire.b64(b"a").decode(), "mod_revision": "5", "value": VALUE}
    raw = {"kv": _kv(value=VALUE, version="2"), "prev_kv": before}
    told = decode_history_event(_key, raw, 0).before
    assert told is not None
    assert (told.key, told.mod_revision) == ("a", 5)


@pytest.mark.parametrize("raw", [{"kv": _kv(value=VALUE, version="2")}, {"kv": _kv(), "type": "DELETE"}])
def test_a_previous_value_that_etcd_omits_is_compacted(raw: wire.Message) -> None:
    with pytest.raises(Expired, match="before revision 7 is compacted"):
        decode_history_event(_key, raw, 0)
