"""Builds later releases of the server from this source tree. They only differ in the format of their records.

this    the source tree as it is
next    also reads the next format, but writes the same as `this`
after   reads both formats and writes the next one

In the next format, the header stores the charge under another name. A release that misread it would find no charge.
"""

import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from storage.etcd.records import READABLE, WRITTEN
from tests.harness.server import ROOT

PACKAGES = ("apis", "admission", "storage", "quotaapi")
NEXT_FORMAT = max(READABLE) + 1
START = "import sys\n\nfrom quotaapi.__main__ import main\n\nsys.exit(main())\n"


@dataclass(frozen=True, slots=True)
class Release:
    """`written`: the format that it writes. `program`: the arguments for Python."""

    name: str
    written: int
    program: Sequence[str]


THIS = Release("this", WRITTEN, ("-m", "quotaapi"))


def next_release(directory: Path) -> Release:
    return _made(directory, "next", written=WRITTEN)


def release_after_next(directory: Path) -> Release:
    return _made(directory, "after", written=NEXT_FORMAT)


def _made(directory: Path, name: str, *, written: int) -> Release:
    tree = directory / name
    for package in PACKAGES:
        shutil.copytree(
            ROOT / package, tree / package, ignore=shutil.ignore_patterns("__pycache__")
        )
    start = tree / "start.py"
    start.write_text(START)
    records = tree / "storage" / "etcd" / "records.py"
    text = records.read_text()
    for old, new in (
        (f"\nREADABLE = {READABLE}\n", f"\nREADABLE = {(*READABLE, NEXT_FORMAT)}\n"),
        (f"\nWRITTEN = {WRITTEN}\n", f"\nWRITTEN = {written}\n"),
        ('frozenset({"v", "p", "t", "charge",', 'frozenset({"v", "p", "t", "sum", "charge",'),
        (
            'Header(*map(fields.get, ("charge", ',
            'Header(fields.get("sum", fields.get("charge")), *map(fields.get, (',
        ),
        *((('fields["charge"]', 'fields["sum"]'),) if written == NEXT_FORMAT else ()),
    ):
        assert text.count(old) == 1, f"{records} has changed: {old}"
        text = text.replace(old, new)
    records.write_text(text)
    return Release(name, written, (str(start),))
