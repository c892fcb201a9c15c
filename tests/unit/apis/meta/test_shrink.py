"""Encoded values take no more memory than their length suggests."""

import tracemalloc
from collections.abc import Callable, Iterator

import pytest

from apis.meta.encoding import codec
from apis.meta.storage.record import encode_body
from apis.meta.values import Object
from tests.helpers.objects.builders import a_shoot


@pytest.fixture(autouse=True)
def _traced() -> Iterator[None]:
    tracemalloc.start()
    yield
    tracemalloc.stop()


@pytest.mark.parametrize(
    "encode", [encode_body, codec.encode, codec.encode_line, codec.encode_sorted, codec.encode_pretty]
)
def test_encoded_shoots_take_about_their_length(encode: Callable[[Object], bytes]) -> None:
    shoot = a_shoot()
    before, _ = tracemalloc.get_traced_memory()

    kept = [encode(shoot) for _ in range(100)]

    assert tracemalloc.get_traced_memory()[0] - before < 2 * sum(map(len, kept))


def test_a_yaml_alias_takes_less_than_a_kilobyte() -> None:
    aliases = 1_000
    items = ",".join(f"&a{number} 1,*a{number}" for number in range(aliases))

    assert codec.decode_yaml(f"[{items}]".encode()).value == [1] * 2 * aliases
    assert tracemalloc.get_traced_memory()[1] < 1024 * aliases
