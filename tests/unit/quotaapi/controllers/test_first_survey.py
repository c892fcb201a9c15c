"""Reports wait for a server's first survey, so the controllers let it go first, but not for long."""

import asyncio

import pytest

from quotaapi.controllers.manager import after_first_survey
from quotaapi.quotaserver.prediction.sources import Survey
from tests.helpers.fakes.clock import Clock


@pytest.mark.parametrize(("is_made", "seconds"), [(True, 1), (False, 15)])
async def test_the_controllers_start_after_the_survey_or_without_it(monkeypatch, is_made: bool, seconds: int) -> None:
    timers = Clock.of_event_loop(monkeypatch)
    survey = Survey()
    waiting = asyncio.ensure_future(after_first_survey(survey))
    await timers.advance(1)
    assert not waiting.done()

    if is_made:
        survey.has_been_made.set()
    await timers.advance(seconds)

    assert waiting.result() is None
