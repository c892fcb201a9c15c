"""The pages of a list equal the backend's contents at the list's revision, whichever replica serves them."""

import asyncio
from contextlib import nullcontext

from hypothesis import given

from tests.helpers.etcd.paged_lists import Scenario, check_pages, scenarios
from tests.helpers.etcd.stacks import memory_stack


@given(scenarios)
def test_pages_show_the_revision_of_the_first_page(scenario: Scenario) -> None:
    async def check() -> None:
        async with memory_stack() as stack:
            await check_pages(scenario, lambda: nullcontext(stack))

    asyncio.run(check())
