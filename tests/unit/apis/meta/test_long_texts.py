"""No cache keeps a long text that a client has sent."""

import sys
from collections.abc import Callable

import pytest

from apis.garden.v1beta1.common.metric_names import canonical_metric, format_of
from apis.meta.encoding.yaml_scalars import resolve
from apis.meta.schema.near_misses import meaning
from apis.meta.types.names import label_key


@pytest.mark.parametrize("function", [canonical_metric, format_of, label_key, resolve, meaning({})])
def test_a_long_text_is_not_kept(function: Callable[[str], object]) -> None:
    text = str(id(function)).ljust(10_000, "x")
    references = sys.getrefcount(text)

    function(text)

    assert sys.getrefcount(text) == references
