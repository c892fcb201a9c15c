"""A claim that takes over from one in another namespace covers everything that either covered."""

from hypothesis import given
from hypothesis import strategies as st

from quotaapi.meter.claims import rule
from quotaapi.meter.controller.claim_moves import merged

AMOUNTS = st.dictionaries(st.sampled_from(["pods", "cost"]), st.integers(1, 5))
CREATES = st.builds(rule.Version, st.sampled_from("abc"), st.just(""))
REQUESTS = st.builds(rule.AdmittedRequest, st.uuids().map(str), CREATES, AMOUNTS)


@st.composite
def states(draw: st.DrawFn) -> rule.ClaimState:
    uid = st.sampled_from(["", "a", "b"])
    state = draw(st.builds(rule.ClaimState, AMOUNTS, AMOUNTS, st.just(()), AMOUNTS, uid=uid))
    for request in draw(st.lists(REQUESTS, max_size=rule.MAX_REQUESTS)):
        state = rule.admit(state, request)
    return state


@given(states(), states())
def test_a_merge_loses_no_charge_reservation_or_object_and_asks_for_nothing(new, old) -> None:
    state = merged(new, old)

    assert state.asked == new.asked
    assert state.charged == rule.maximum(new.charged, old.charged)
    assert state.running == (new.running or old.running)
    assert len(state.requests) <= rule.MAX_REQUESTS
    reserved = rule.desired_state(state, None, {}, {}, ()).charged
    assert not any(rule.excess(request.amounts, reserved) for request in (*new.requests, *old.requests))
    if len(new.uids | old.uids) > 1:
        assert all(rule.end(state, uid) is None for uid in "abc")
