"""Generates paged lists during which the objects change, and compares their pages with the backend's."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from dataclasses import dataclass, replace
from unittest.mock import patch

from hypothesis import strategies as st

from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Delete, Transaction
from storage.cache import lists, past_lists
from storage.interface import ListOptions, Page, Reader
from storage.stack import CacheLimits
from storage.versioner import revision_of
from tests.helpers.etcd.stacks import Stack
from tests.helpers.etcd.storage_kit import SHOOTS, a_put, facts, running, shoot_key

Writes = Mapping[str, tuple[str, str] | None]
"""The new binding and team of each key, or None to delete it."""


def of_binding(binding: str, limit: int = 0) -> ListOptions:
    """Returns the options for a list that can use an index."""
    return ListOptions(
        limit=limit, predicate=lambda found: found.fields["binding"] == binding, required_field=("binding", binding)
    )


_SELECTIONS = (
    ListOptions(),
    of_binding("a"),
    ListOptions(predicate=lambda found: found.labels["team"] == "red"),
    replace(of_binding("a"), predicate=lambda found: (found.fields["binding"], found.labels["team"]) == ("a", "red")),
)
_KEYS = [shoot_key(name, namespace) for namespace in ("n", "n-2", "o") for name in "wxyz"]
_VALUES = st.sampled_from([("a", "red"), ("a", "blue"), ("b", "red"), None])
_WRITES = st.dictionaries(st.sampled_from(_KEYS), _VALUES, min_size=2)


@dataclass(frozen=True)
class Step:
    """What happens before and while the next page is read. A `replica` starts when it is first used."""

    before: Writes
    during: Writes
    replica: int


@dataclass(frozen=True)
class Scenario:
    initial: Writes
    steps: Sequence[Step]
    limit: int
    window: int


scenarios = st.builds(
    Scenario,
    initial=st.fixed_dictionaries(dict.fromkeys(_KEYS, _VALUES)),
    steps=st.lists(st.builds(Step, _WRITES, _WRITES, st.integers(0, 2)), min_size=2, max_size=4),
    limit=st.integers(1, 3),
    window=st.sampled_from([100, 10, 2]),
)


class _CheckedList:
    """A list in progress, which checks each of its pages."""

    def __init__(self, stack: Stack, prefix: str, options: ListOptions) -> None:
        self._backend = stack.backend
        self._prefix = prefix
        self._options = options
        self._page: Page | None = None
        self._expected: list[Record] = []

    async def read_page(self, reader: Reader, limit: int) -> None:
        token = self._page.continue_token if self._page else ""
        if self._page and not token:
            return
        predicate = self._options.predicate
        page = await reader.list(self._prefix, replace(self._options, limit=limit, continue_token=token))
        if self._page:
            assert page.resource_version == self._page.resource_version
        else:
            stored = await self._backend.range(self._prefix, revision=revision_of(page.resource_version))
            self._expected = [
                record for record in stored.records if not predicate or predicate(facts(record.key, record.object()))
            ]
        assert list(page.records) == self._expected[: limit or None]
        del self._expected[: limit or None]
        assert page.continue_token or not self._expected
        assert page.remaining == (None if predicate else len(self._expected) or None)
        self._page = page


async def _write(stack: Stack, writes: Writes) -> None:
    for key, value in writes.items():
        _, found = await stack.backend.read([key])
        if value or found[key].record:
            write = a_put(key, binding=value[0], labels={"team": value[1]}) if value else Delete(key)
            await stack.commit(Transaction({key: found[key].mod_revision}, [write]))


async def check_pages(scenario: Scenario, connect: Callable[[], AbstractAsyncContextManager[Stack]]) -> None:
    """Runs a scenario for several selectors at once. `connect` opens a connection to an initially empty store."""
    async with AsyncExitStack() as resources:
        for module in (lists, past_lists):
            # With so few objects, nothing could otherwise change in the middle of a page.
            resources.enter_context(patch.object(module, "YIELD_OBJECTS", 2))
        writer = await resources.enter_async_context(connect())
        await _write(writer, scenario.initial)
        checks = [
            _CheckedList(writer, prefix, options) for prefix in (SHOOTS, f"{SHOOTS}n/") for options in _SELECTIONS
        ]
        readers: dict[int, Reader] = {}
        for number, step in enumerate(scenario.steps, 1):
            await _write(writer, step.before)
            if step.replica not in readers:
                stack = await resources.enter_async_context(connect())
                replica = running(stack.backend, stack.commit, limits=CacheLimits(window_events=scenario.window))
                readers[step.replica] = (await resources.enter_async_context(replica)).reader
            await readers[step.replica].current_version()
            limit = scenario.limit if number < len(scenario.steps) else 0
            pages = [check.read_page(readers[step.replica], limit) for check in checks]
            await asyncio.gather(_write(writer, step.during), *pages)
