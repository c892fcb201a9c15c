"""How records are stored."""

import sys
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.meta.storage.record import NO_HEADER, Header, Record
from storage.etcd import records, wire
from storage.interface import UnreadableRecord

ID = b"0123456789abcdef"
BODY = b'{"apiVersion":"v1","kind":"T","metadata":{"name":"x"}}'

headers = st.builds(
    Header,
    st.none() | st.dictionaries(st.text(), st.text(), max_size=4),
    st.none() | st.integers(0, 10**9),
    st.none() | st.dictionaries(st.text(), st.dictionaries(st.text(), st.text()), max_size=3),
)


def value(header: Header = NO_HEADER, body: bytes = BODY, position: int = 7) -> bytes:
    return records.write_id(position, ID) + records.rest(header, body)


@given(headers, st.integers(0, 998), st.binary())
def test_an_encoded_record_is_decoded(header: Header, position: int, body: bytes) -> None:
    decoded = records.decode("k", 42, value(header, body, position))
    assert decoded == Record("k", 42, position, body, header)


@given(headers, st.binary())
def test_the_write_id_is_encoded_separately(header: Header, body: bytes) -> None:
    rest = records.rest(header, body)
    write_id = records.write_id(7, ID)
    assert wire.b64(write_id) + wire.b64(rest) == wire.b64(write_id + rest)


def test_the_header_is_one_line_of_json() -> None:
    line, body = value(Header({"cpu": "4"}, 2, {"m": {"cpu": "1"}})).split(b"\n")
    assert wire.decode(line) == {
        "v": 6,
        "p": "007",
        "t": ID.decode(),
        "charge": {"cpu": "4"},
        "count": 2,
        "prices": {"m": {"cpu": "1"}},
    }
    assert body == BODY


def test_a_record_without_header_has_only_a_write_id() -> None:
    assert value() == b'{"v":6,"p":"007","t":"0123456789abcdef"}\n' + BODY


def test_an_empty_charge_is_not_the_same_as_none() -> None:
    assert records.decode("k", 1, value(Header({}))).header == Header({})


def test_the_txn_id_is_read_without_decoding() -> None:
    assert records.txn_id_of(value()) == ID


@pytest.mark.parametrize("foreign", [b"", b"{}", b"\x0a\x05proto", b'{"v":1,"p":"00'])
def test_a_foreign_value_has_no_txn_id(foreign: bytes) -> None:
    assert records.txn_id_of(foreign) == b""


@pytest.mark.parametrize("version", ["4", "5", "7", '"1"', "1.5", "10", "null"])
def test_an_unknown_format_is_refused_and_the_key_is_named(version: str) -> None:
    stored = value().replace(b'"v":6', b'"v":' + version.encode())
    with pytest.raises(UnreadableRecord, match="k at revision 5"):
        records.decode("k", 5, stored)


def test_the_error_names_the_format() -> None:
    with pytest.raises(UnreadableRecord, match="format 7"):
        records.decode("k", 5, value().replace(b'"v":6', b'"v":7'))


@pytest.mark.parametrize(
    "foreign", [b"", b"\n", b"{}", b"{}\n{}", b"[]\n", b"null\n{}", b"\xff\xfe\n", value()[:39], b"k8s\x00x\n"]
)
def test_a_foreign_value_is_refused(foreign: bytes) -> None:
    with pytest.raises(UnreadableRecord, match="not a record of this server"):
        records.decode("k", 5, foreign)


@given(headers, st.binary(), st.binary(), st.integers(0, 255))
def test_any_value_is_either_decoded_or_unreadable(header: Header, body: bytes, foreign: bytes, byte: int) -> None:
    """Random bytes are never a record, so this also cuts records short, and damages each byte of their write IDs."""
    whole = value(header, body)
    damaged = [whole[:index] + bytes([byte]) + whole[index + 1 :] for index in range(records.WRITE_ID_BYTES)]
    shortened = [whole[:length] for length in range(len(whole))]
    for stored in (foreign, whole, *damaged, *shortened):
        try:
            decoded = records.decode("k", 5, stored)
        except UnreadableRecord:
            continue
        assert stored.startswith(b'{"v":6,"p":"%03d' % decoded.position)
        assert decoded.header == header
        assert body.startswith(decoded.body)


def test_twenty_thousand_records_fit_their_memory_budget() -> None:
    """2 KB each, with different charges: well below the 130 MB that the server may use for them."""
    prices = {"m1": {"cpu": "2", "memory": "8Gi"}, "m2": {"cpu": "4", "memory": "16Gi"}}
    stored = [
        value(Header({"cpu": str(n), "memory": f"{n}Gi", "shoots": "1"}, None, prices), b"x" * 2000)
        for n in range(2000)
    ]
    records.decode("warm", 1, stored[0])
    tracemalloc.start()
    try:
        kept = [records.decode(f"garden/shoots/n/{n}", n, value) for n, value in enumerate(stored)]
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert used / len(kept) * 20_000 < 90e6
    assert sys.getsizeof(kept[0].body) < 2100


@pytest.mark.parametrize(("machine_types", "shared"), [(10, True), (500, False)])
def test_only_short_headers_stay_in_memory(machine_types: int, shared: bool) -> None:
    price = {"cpu": "2", "gpu": "0", "memory": "8Gi"}
    header = Header(prices={"machines": {f"m{number}": price for number in range(machine_types)}})

    value = records.write_id(0, b"0" * 16) + records.rest(header, b"{}")
    first, second = (records.decode(key, 1, value).header for key in "ab")

    assert first == header
    assert (first is second) is shared
