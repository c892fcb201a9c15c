"""A replica's wall clock jumps forward and back by an hour. This must not affect leases or timeouts.

libfaketime (Debian: libfaketime) changes the wall clock of a process, but not its monotonic clock. It does not work for
etcd, which reads the clock without the C library.
"""

import tempfile
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

import aiohttp

from tests.faults.footprint import metrics
from tests.faults.rig import Bounds, one_etcd, rig
from tests.helpers.clients.api import Api
from tests.helpers.objects.builders import a_shoot

# The server has several threads, and only this variant of the library is safe for that.
LIBRARY = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


async def clock_jumps(bounds: Bounds) -> None:
    """A new object gets the changed time as its creationTimestamp, and the leader stays the same."""
    assert LIBRARY is not None
    with tempfile.TemporaryDirectory(prefix="faults-clock-") as directory:
        shift = Path(directory, "shift")
        shift.write_text("+0")
        environment = {
            "LD_PRELOAD": str(LIBRARY),
            "FAKETIME_TIMESTAMP_FILE": str(shift),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            # Otherwise, two busy threads would nearly stand still, and Python would compile every module again.
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "NO_FAKE_STAT": "1",
        }
        async with one_etcd() as etcd, rig(etcd.endpoint, bounds, replicas=2, environment=environment) as running:
            api = running.apis[0]
            terms = await _terms(running.sessions)
            for _ in range(bounds.rounds):
                async with running.load() as load:
                    for jump in ("+3600", "+0", "-3600", "+0"):
                        _replace_text(shift, jump)
                        await load.some_answers(30)
                        await _created_at(api, jump)
            assert await _terms(running.sessions) == terms, "the leader has changed"
            _replace_text(shift, "+0")


def _replace_text(path: Path, text: str) -> None:
    """Replaces the file in one step, because Debian 13's libfaketime ends a process that finds it empty."""
    new = path.with_suffix(".new")
    new.write_text(text)
    new.replace(path)


async def _terms(sessions: Sequence[aiohttp.ClientSession]) -> float:
    return sum([(await metrics(session))["quotaapi_leader_terms_total"] for session in sessions])


async def _created_at(api: Api, jump: str) -> None:
    """Assert that the server uses the changed time."""
    shoot = a_shoot(name="clock", namespace="garden-a")
    answer = await api.create(shoot)
    if answer.status == 201:
        made = datetime.fromisoformat(answer.body["metadata"]["creationTimestamp"])
        expected = datetime.now(UTC) + timedelta(seconds=int(jump))
        assert abs(made - expected) < timedelta(minutes=5)
        assert (await api.delete_object(shoot)).status == 200
    else:
        assert answer.status == 403, answer
