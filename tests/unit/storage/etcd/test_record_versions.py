"""Records of other releases are refused, not misread."""

import pytest

from apis.meta.storage.record import Header
from storage.etcd import records
from storage.interface import UnreadableRecord

ID = b"0123456789abcdef"


def stored(header: Header) -> bytes:
    return records.write_id(7, ID) + records.rest(header, b'{"metadata":{}}')


def test_every_header_field_that_this_release_writes_is_read() -> None:
    header = Header(charge={"cpu": "1"}, count=3, prices={"machines": {}})

    assert records.decode("k", 5, stored(header)).header == header


@pytest.mark.parametrize("header", [Header(), Header(charge={"cpu": "1"}, count=3)])
def test_a_header_field_of_a_later_release_is_not_dropped(header: Header) -> None:
    value = stored(header).replace(b"}\n{", b',"lease":"x"}\n{')

    with pytest.raises(UnreadableRecord, match="k at revision 5 has a header with parts"):
        records.decode("k", 5, value)


def test_a_later_format_is_named_in_the_error() -> None:
    value = stored(Header(count=1)).replace(b'{"v":3', b'{"v":4')

    with pytest.raises(UnreadableRecord, match="k at revision 5 is stored in format 4"):
        records.decode("k", 5, value)


def test_a_record_in_format_1_is_read() -> None:
    recorded = b'{"v":1,"p":"002","t":"5f0c1d7e9a3b2c41","charge":{"cpu":"2"},"count":1}\n{}'

    record = records.decode("k", 5, recorded)

    assert (record.position, record.header) == (2, Header(charge={"cpu": "2"}, count=1))
    assert records.txn_id_of(recorded) == b"5f0c1d7e9a3b2c41"


def test_nothing_is_written_in_format_1_whose_servers_would_erase_the_charges_of_claims() -> None:
    for value in (stored(Header()), stored(Header(charge={"cpu": "1"})), records.EMPTY):
        assert not value.startswith(b'{"v":1,')
