"""Shows how far a long command has got, if a person is watching."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache

from rich.console import Console
from rich.progress import BarColumn, Progress, TaskID, TaskProgressColumn, TextColumn, TimeElapsedColumn

ShowProgress = Callable[[str, int, int], None]
"""Takes the name of the current step, the amount that is done, and the total, which is 0 if it is unknown."""


def no_progress(_step: str, _done: int, _total: int) -> None:
    """A `ShowProgress` that shows nothing."""


@contextmanager
def progress_bars() -> Iterator[ShowProgress]:
    """Shows a bar for each step on standard error, and erases them at the end. Print nothing in the meantime.

    Nothing is written unless standard error is a terminal that can erase lines.
    """
    console = Console(stderr=True)
    if not (sys.stderr.isatty() and console.is_interactive):
        yield no_progress
        return
    columns = (TextColumn("{task.description}"), BarColumn(), TaskProgressColumn(), TimeElapsedColumn())
    with Progress(*columns, console=console, transient=True, redirect_stdout=False, refresh_per_second=4) as bars:

        @cache
        def bar_of(step: str) -> TaskID:
            for earlier in bars.task_ids:
                bars.update(earlier, total=1, completed=1)
            return bars.add_task(step, total=None)

        yield lambda step, done, total: bars.update(bar_of(step), completed=done, total=total or None)
