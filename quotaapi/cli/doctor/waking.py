"""Ends the backoff of the controllers whose pods were refused during an outage, for `quotaapi doctor --wake`.

A controller that is woken too early is refused again, and then waits even longer. It is too early while quotaapi is
starting, and also while the pods that died in the outage still count against the quota. So a controller is only woken
once a dry run has admitted its pod.

A quota that is full of dead pods looks like any other full quota. So the command keeps trying for as long as it finds
more controllers to wake, and for a minute after that.
"""

import asyncio
import time
from collections.abc import Callable
from typing import Final

from quotaapi.cli.doctor.state import ClusterState, read_state
from quotaapi.cli.doctor.workload_checks import workload_name
from quotaapi.console.plugin.why.backoff import wake
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, KubeUnavailable

_POLL_SECONDS: Final = 10
_QUIET_SECONDS: Final = 60
_TIMEOUT_SECONDS: Final = 300


async def wake_workloads(client: KubeClient, is_recovering: Callable[[ClusterState], bool]) -> ClusterState:
    """Wakes the waiting controllers while quotaapi recovers, and returns the final state. Raises KubeError."""
    print(f"Waiting up to {_TIMEOUT_SECONDS // 60} minutes for quotaapi and the workloads to recover.", flush=True)
    began = time.monotonic()
    quiet_since = began
    woken: set[str] = set()
    state = await read_state(client)
    while True:
        if time.monotonic() > began + _TIMEOUT_SECONDS:
            return state
        has_progress = await _wake_admitted(client, state, woken)
        retries = state.retries
        is_any_waiting = retries.admitted or retries.over_quota or retries.error
        if has_progress or is_recovering(state):
            quiet_since = time.monotonic()
        elif not is_any_waiting or time.monotonic() > quiet_since + _QUIET_SECONDS:
            return state
        state = await _next_state(client, deadline=began + _TIMEOUT_SECONDS)


async def _next_state(client: KubeClient, deadline: float) -> ClusterState:
    """Reads the state after a pause. A cluster that is starting may drop requests, so it retries until `deadline`."""
    while True:
        await asyncio.sleep(_POLL_SECONDS)
        try:
            return await read_state(client)
        except KubeUnavailable:
            if time.monotonic() > deadline:
                raise


async def _wake_admitted(client: KubeClient, state: ClusterState, woken: set[str]) -> bool:
    """Wakes the controllers whose next pod would be admitted, and reports whether it has added a uid to `woken`.

    One may need waking several times, because only some of its pods may have fitted.
    """
    before = len(woken)
    for backoff in state.retries.admitted:
        try:
            await wake(client, backoff)
        except KubeError:
            continue  # One team's policy must not keep the others waiting. The report names those that still wait.
        if (uid := backoff.controller["metadata"]["uid"]) not in woken:
            woken.add(uid)
            print(f"{'woken':8} {workload_name(backoff)}", flush=True)
    return len(woken) > before
