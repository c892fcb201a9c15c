"""Inputs, and the results that k8s.io/apimachinery 1.36 gives for them.

`quantities`: whether a text is accepted, its canonical text, format, decimal value and rounded-up
integer. `arithmetic`: A + B and A - B in A's format, and their comparison. `labelSelectors` and
`fieldSelectors`: whether a text is accepted, its canonical text, and which of the given sets match.

We do not copy apimachinery's int64 overflows, nor canonical texts that only keep the input (`+1`).
"""

from pathlib import Path
from typing import Any

from apis.meta.encoding.codec import decode_json


def load_vectors() -> dict[str, Any]:
    """Returns the lists of vectors by their names."""
    vectors: dict[str, Any] = decode_json(Path(__file__).with_name("apimachinery.json").read_bytes()).value
    return vectors
