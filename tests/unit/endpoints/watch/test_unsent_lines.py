"""Large lines that wait for slow clients count once each, and the slowest clients make room."""

from contextlib import ExitStack
from functools import partial

import pytest

from quotaapi.endpoints.watch import unsent_lines
from quotaapi.endpoints.watch.unsent_lines import UnsentLines


@pytest.mark.parametrize(
    ("lines", "disconnected", "size"),
    [
        ("aaaaaa", [], 4),
        ("abab", [], 8),
        ("abc", [0], 8),
        ("aabc", [0, 1], 8),
        ("abcd", [0, 1], 8),
        ("L", [], 20),
        ("La", [0], 4),
    ],
)
def test_the_longest_waits_end_until_the_lines_fit(lines, disconnected, size, monkeypatch) -> None:
    monkeypatch.setattr(unsent_lines, "MAX_BYTES", 10)
    known = {name: name.encode() * (20 if name == "L" else 4) for name in lines}
    unsent, ended = UnsentLines(), list[int]()

    with ExitStack() as stack:
        for client, name in enumerate(lines):
            stack.enter_context(unsent.kept(known[name], partial(ended.append, client)))
        assert (ended, unsent.size) == (disconnected, size)

    assert unsent.size == 0
