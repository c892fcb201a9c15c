"""Which errors of a server's controller are lost races, and which are failures."""

import pytest

from apis.garden.v1beta1.register import SHOOT
from apis.meta import errors
from quotaapi.controllers.runtime.controller import Controller
from tests.helpers.in_process.controllers import context_of, start
from tests.helpers.in_process.registry_rig import Rig
from tests.helpers.waiting import until


@pytest.mark.parametrize(
    ("error", "is_failure"),
    [
        (errors.not_found(SHOOT, "one"), False),
        (errors.conflict(SHOOT, "one"), False),
        (errors.namespace_not_found("lost"), True),
        (errors.StatusError(409, "Conflict", 'admission webhook "lock" denied the request'), True),
    ],
)
async def test_a_refusal_is_no_lost_race_even_if_it_has_the_same_reason(
    error: errors.StatusError, is_failure: bool, caplog: pytest.LogCaptureFixture
) -> None:
    calls = []

    async def reconcile(key: str) -> None:
        calls.append(key)
        raise error

    await start(lambda _: Controller("trial", reconcile), context_of({"shoots": Rig(SHOOT).store}))
    await until(lambda: calls)

    assert (error.message in caplog.text) == is_failure
