"""Caches of what clients send are bounded in bytes."""

import sys
from collections.abc import Callable

import pytest

from apis.garden.v1beta1.metric_names import canonical_metric, format_of
from apis.meta.encoding.yaml_scalars import resolve
from apis.meta.schema.near_misses import meaning
from apis.meta.text_cache import MAX_TEXTS, text_cache
from apis.meta.types.names import label_key


@pytest.mark.parametrize("function", [canonical_metric, format_of, label_key, resolve, meaning({})])
def test_a_long_text_is_not_kept(function: Callable[[str], object]) -> None:
    text = str(id(function)).ljust(10_000, "x")  # some of the functions share a cache
    references = sys.getrefcount(text)

    function(text)

    assert sys.getrefcount(text) == references


def test_a_short_text_is_kept_until_the_cache_is_full() -> None:
    computed: list[str] = []
    cached = text_cache(computed.append)
    others = [str(number) for number in range(MAX_TEXTS)]

    for text in ("a", "a", *others, "a"):
        cached(text)

    assert computed == ["a", *others, "a"]
