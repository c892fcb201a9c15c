"""Prometheus' text format, version 0.0.4. Pure.

A busy server has some ten thousand lines, which `prometheus_client` would take a tenth of a second for
(docs/decisions/0036).
"""

from collections.abc import Iterator
from itertools import accumulate
from typing import Final

from quotaapi.metrics.metric import Family, Metric

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

_PART_CHARACTERS: Final = 8 * 1024

_ESCAPES: Final = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})


def text(family: Family) -> bytes:
    """A family with its description."""
    return b"".join(parts(family))


def parts(family: Family) -> Iterator[bytes]:
    """`text`, in parts that take less than a millisecond each."""
    pending, size = [head(family.metric)], 0
    for each in lines(family):
        pending.append(each)
        size += len(each)
        if size >= _PART_CHARACTERS:
            yield "".join(pending).encode()
            pending, size = [], 0
    yield "".join(pending).encode()


def head(metric: Metric) -> str:
    meaning = metric.text.replace("\\", r"\\").replace("\n", r"\n")
    name = metric.name
    return f"# HELP {name} [{metric.stability}] {meaning}\n# TYPE {name} {metric.type}\n"


def lines(family: Family) -> Iterator[str]:
    metric = family.metric
    name = metric.name
    template = ",".join([f'{label}="%s"' for label in metric.labels])
    bounds = [f'le="{_number(bound)}"}}' for bound in metric.buckets] + ['le="+Inf"}']
    for values, value in family.values.items():
        labels = template % values
        if labels.count('"') > 2 * len(values) or "\\" in labels or "\n" in labels:
            labels = template % tuple(each.translate(_ESCAPES) for each in values)
        braces = f"{{{labels}}}" if labels else ""
        total, *counts = value
        if counts:
            below = list(accumulate(counts))
            before = f"{name}_bucket{{{labels}," if labels else f"{name}_bucket{{"
            yield "".join([f"{before}{b} {n}\n" for b, n in zip(bounds, below, strict=True)])
            yield f"{name}_sum{braces} {_number(total)}\n{name}_count{braces} {below[-1]}\n"
        else:
            yield f"{name}{braces} {_number(total)}\n"


def _number(value: float) -> str:
    """As Go writes it. Bounds of buckets are labels, by which histograms of several components are added."""
    short = f"{value:g}"
    return short if float(short) == value else repr(value).removesuffix(".0")
