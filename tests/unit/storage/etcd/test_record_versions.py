"""Records of other releases are refused, not misread."""

import pytest

from apis.meta.storage.record import Header
from storage.etcd import records
from storage.interface import UnreadableRecord
from tests.helpers.facts import mentions

ID = b"0123456789abcdef"


def stored(header: Header) -> bytes:
    return records.write_id(7, ID) + records.rest(header, b'{"metadata":{}}')


def test_every_header_field_that_this_release_writes_is_read() -> None:
    header = Header(charge={"cpu": "1"}, count=3, prices={"machines": {}})

    assert records.decode("k", 5, stored(header)).header == header


@pytest.mark.parametrize("header", [Header(), Header(charge={"cpu": "1"}, count=3)])
def test_a_header_field_of_a_later_release_is_not_dropped(header: Header) -> None:
    value = stored(header).replace(b"}\n{", b',"lease":"x"}\n{')

    with pytest.raises(UnreadableRecord) as caught:
        records.decode("k", 5, value)

    assert mentions(str(caught.value), "k", "revision 5", "header")


def test_a_later_format_is_named_in_the_error() -> None:
    value = stored(Header(count=1)).replace(b'{"v":6', b'{"v":7')

    with pytest.raises(UnreadableRecord) as caught:
        records.decode("k", 5, value)

    assert mentions(str(caught.value), "k", "revision 5", "format 7")
