"""Which events are due, by the stored object and the time."""

from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.gardener.shoot import CHOSEN_EXPIRATION, EXPIRATION
from apis.garden.v1beta1.quotas.quotadecision import status_of
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.controllers.events.due_events import RECENT, expiration_reminder, limit_event, request_event
from quotaapi.kube.events import ClusterEvent
from tests.helpers.objects.builders import a_quota, a_request, a_shoot

NOW = datetime(2026, 5, 1, 12, 30, tzinfo=UTC)
SECOND = timedelta(seconds=1)


def stored(obj: Object, **more: object) -> Object:
    obj["metadata"] |= {"uid": "uid", "resourceVersion": "7", **more}
    return obj


def expiring(after: timedelta, **more: object) -> Object:
    return stored(a_shoot(), annotations={EXPIRATION: format_rfc3339(NOW + after)}, **more)


def a_condition(status: str, reason: str, changed: datetime, updated: datetime | None = None) -> Object:
    quota = stored(a_quota())
    condition = {
        "type": "NearLimit",
        "status": status,
        "reason": reason,
        "message": "cpu 9 of 10 (90%)",
        "lastTransitionTime": format_rfc3339(changed),
    }
    if updated is not None:
        condition["lastUpdateTime"] = format_rfc3339(updated)
    quota["status"] = {"conditions": [{"type": "Other"}, condition]}
    return quota


def test_a_condition_that_others_set_is_no_event() -> None:
    """The server sets it on quotas of scope `secret` only. This time cannot even be compared with others."""
    last = datetime(9999, 12, 31, 23, 59, tzinfo=UTC)
    quota = a_condition("True", "Anything", last)
    quota["spec"]["scope"] = "project"

    assert limit_event(quota, NOW) is None


@pytest.mark.parametrize(
    ("status", "reason", "kind"),
    [("True", "NearLimit", "Warning"), ("True", "Exhausted", "Warning"), ("False", "BelowThreshold", "Normal")],
)
def test_a_changed_condition_is_an_event_of_its_object(status: str, reason: str, kind: str) -> None:
    event = limit_event(a_condition(status, reason, NOW), NOW)

    assert event is not None
    body = event.body(NOW)
    assert (body["type"], body["reason"], body["message"]) == (kind, reason, "cpu 9 of 10 (90%)")
    assert body["involvedObject"] == {
        "apiVersion": "garden.sapcloud.io/v1beta1",
        "kind": "Quota",
        "namespace": "garden-trial",
        "name": "quota",
        "uid": "uid",
        "resourceVersion": "7",
    }
    assert body["metadata"]["namespace"] == "garden-trial"


def test_a_change_is_reported_as_long_as_the_cluster_knows_the_name() -> None:
    old = NOW - RECENT
    almost = NOW - RECENT + SECOND
    assert limit_event(a_condition("True", "NearLimit", old), NOW) is None
    assert limit_event(a_condition("True", "NearLimit", almost), NOW) is not None
    assert limit_event(a_condition("True", "Exhausted", old, updated=NOW), NOW) is not None
    assert limit_event(stored(a_quota()), NOW) is None


@pytest.mark.parametrize(
    ("left", "reason"),
    [
        (timedelta(hours=72) + SECOND, None),
        (timedelta(hours=72), "ExpiresIn72Hours"),
        (timedelta(hours=72) - RECENT, None),
        (timedelta(hours=24) - SECOND, "ExpiresIn24Hours"),
        (timedelta(hours=12), None),
        (timedelta(hours=1), "ExpiresIn1Hour"),
    ],
)
def test_users_are_told_three_times_before_a_cluster_expires(left: timedelta, reason: str | None) -> None:
    event = expiration_reminder(expiring(left), NOW)

    assert (event.reason if event is not None else None) == reason


def test_a_cluster_that_is_being_deleted_needs_no_reminder() -> None:
    going = expiring(timedelta(hours=1), deletionTimestamp=format_rfc3339(NOW))

    assert expiration_reminder(going, NOW) is None


def named(reason: str = "NearLimit", happened: datetime = NOW, **reference: str) -> str:
    involved = {"uid": "uid", "name": "quota", "namespace": "ns", **reference}
    return ClusterEvent(involved, reason, "", happened, until=NOW, warning=True).name


def test_the_name_tells_object_reason_and_hour_apart_and_nothing_else() -> None:
    hour = timedelta(hours=1)
    names = [named(), named(uid="other"), named("Exhausted"), named(happened=NOW + hour)]

    assert len(set(names)) == 4
    assert named(happened=NOW + timedelta(minutes=29)) == named()
    assert named().startswith("quota.")
    assert len(named(name="a" * 229 + "." + "b" * 23)) <= 253
    assert ".." not in named(name="a" * 229 + "." + "b" * 23)


def test_each_decision_about_a_request_has_an_event_of_its_own() -> None:
    start = datetime(2026, 5, 1, 12, tzinfo=UTC)
    request = a_request()
    request["metadata"] |= {"uid": "1", "resourceVersion": "1"}
    events = []
    for minute, decision in enumerate(("Grant", "Deny", "Grant")):
        now = start.replace(minute=minute)
        request["status"] = status_of({"decision": decision}, request, by="sue", now=now)
        events.append(request_event(request, now))

    by_name = {event.name: (event.reason, event.warning) for event in events if event}
    assert list(by_name.values()) == [("Granted", False), ("Denied", True), ("Granted", False)]
    assert request_event(request, start.replace(hour=13)) is None


def test_each_state_of_a_budget_has_an_event_although_the_reason_and_hour_are_the_same() -> None:
    names: list[str] = []
    for state in ("BelowThreshold", "NearLimit", "Exhausted", "Exhausted"):
        quota = a_condition("True", "Exhausted", NOW - len(names) * SECOND)
        quota["status"]["budget"] = {"metrics": {"gpu": {"state": state}}}
        event = limit_event(quota, NOW)
        assert event is not None
        names.append(event.name)

    assert len(set(names)) == 3
    assert names[2] == names[3]


@pytest.mark.parametrize("is_chosen", [False, True])
def test_a_reminder_only_suggests_a_grant_if_that_would_move_the_date(is_chosen: bool) -> None:
    shoot = expiring(timedelta(hours=1))
    annotations = shoot["metadata"]["annotations"]
    if is_chosen:
        annotations[CHOSEN_EXPIRATION] = annotations[EXPIRATION]

    event = expiration_reminder(shoot, NOW)

    assert event is not None
    assert (EXPIRATION in event.message) == is_chosen
    assert ("granted" in event.message) != is_chosen


def test_once_access_has_ended_a_reminder_only_points_to_the_quotas_owner() -> None:
    event = expiration_reminder(expiring(timedelta(hours=1)), NOW, has_access=False)

    assert event is not None
    assert [word in event.message for word in ("owner", "ended", "granted", EXPIRATION)] == [True, True, False, False]
