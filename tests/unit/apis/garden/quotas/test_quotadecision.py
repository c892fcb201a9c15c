"""Tests decisions on QuotaRequests. Omitted terms are granted as requested, and a grant never exceeds the request."""

from datetime import UTC, datetime

import pytest

from apis.garden.v1beta1.quotas.quotadecision import DECISION, check, status_of
from apis.meta.field_errors import ErrorType
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_request

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
REQUEST = a_request(metrics={"gpus": "4", "cpu": "8"}, days=14, until="2026-06-01T00:00:00Z")


def decide(**decision: object) -> Object:
    assert DECISION.validate(decision) == []
    assert check(decision, REQUEST, NOW) == []
    return status_of(decision, REQUEST, by="sue", now=NOW)


def test_a_grant_without_terms_is_what_was_requested() -> None:
    assert decide(decision="Grant") == {
        "phase": "Granted",
        "conditions": [
            {
                "type": "Granted",
                "status": "True",
                "lastTransitionTime": "2026-05-01T12:00:00Z",
                "lastUpdateTime": "2026-05-01T12:00:00Z",
                "reason": "Granted",
                "message": "Granted by sue (cpu: 8, gpus: 4, +14d)",
            }
        ],
        "decidedBy": "sue",
        "decisionTime": "2026-05-01T12:00:00Z",
        "granted": {
            "metrics": {"gpus": "4", "cpu": "8"},
            "additionalLifetimeDays": 14,
            "expirationTime": "2026-06-01T00:00:00Z",
        },
    }


def test_less_can_be_granted() -> None:
    less = {"metrics": {"gpu": "1"}, "additionalLifetimeDays": 0, "expirationTime": "2026-05-02T00:00:00Z"}

    status = decide(decision="Grant", message="one is enough", **less)

    assert status["granted"] == {"metrics": {"gpu": "1"}, "expirationTime": "2026-05-02T00:00:00Z"}
    assert status["message"] == "one is enough"


def test_a_second_grant_is_no_transition_and_its_long_message_is_cut() -> None:
    granted = REQUEST | {"status": decide(decision="Grant")}
    later = NOW.replace(hour=13)

    status = status_of({"decision": "Grant", "message": "x" * 4096}, granted, by="sue", now=later)

    (condition,) = status["conditions"]
    assert condition["lastTransitionTime"] == "2026-05-01T12:00:00Z"
    assert condition["lastUpdateTime"] == "2026-05-01T13:00:00Z"
    assert (len(condition["message"]), len(status["message"])) == (256, 4096)


def test_a_denial_grants_nothing() -> None:
    assert "granted" not in decide(decision="Deny")


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("metrics[gpu]", {"metrics": {"gpu": "5"}}),
        ("metrics[memory]", {"metrics": {"memory": "1Gi"}}),
        ("metrics[nonsense]", {"metrics": {"nonsense": "0"}}),
        ("additionalLifetimeDays", {"additionalLifetimeDays": 15}),
        ("metrics", {"metrics": {}, "additionalLifetimeDays": 0}),
        ("metrics", {"metrics": {"gpu": "0"}, "additionalLifetimeDays": 0}),
        ("expirationTime", {"expirationTime": "2026-07-01T00:00:00Z"}),
        ("expirationTime", {"expirationTime": "2026-05-01T12:00:00Z"}),
    ],
)
def test_more_than_requested_is_refused_and_so_is_nothing(field: str, value: Object) -> None:
    (fault,) = check({"decision": "Grant", **value}, REQUEST, NOW)

    assert fault.field == field


def test_a_request_whose_end_has_passed_cannot_be_granted() -> None:
    late = datetime(2026, 7, 1, tzinfo=UTC)

    assert [fault.field for fault in check({"decision": "Grant"}, REQUEST, late)] == ["expirationTime"]
    assert check({"decision": "Deny"}, REQUEST, late) == []


FOR_BUDGET = a_request(budget={"gpus": "100", "cost": "99.50"})


@pytest.mark.parametrize(
    ("terms", "granted"),
    [
        ({}, "cost budget: 99.50, gpus budget: 100 hours"),
        ({"budget": {"metrics": {"gpu": "0.5"}}}, "gpu budget: 0.5 hours"),
    ],
)
def test_budget_is_granted_as_requested_or_in_part(terms: Object, granted: str) -> None:
    decision = {"decision": "Grant", **terms}
    assert check(decision, FOR_BUDGET, NOW) == []

    status = status_of(decision, FOR_BUDGET, by="sue", now=NOW)

    assert status["conditions"][0]["message"] == f"Granted by sue ({granted})"


@pytest.mark.parametrize(
    ("verdict", "metrics", "field", "error_type", "fact"),
    [
        ("Grant", {"gpu": "101"}, "budget.metrics[gpu]", ErrorType.INVALID, 100),
        ("Grant", {"cpu": "1"}, "budget.metrics[cpu]", ErrorType.INVALID, 0),
        ("Grant", {"gpu": "-1"}, "budget.metrics[gpu]", ErrorType.INVALID, 0),
        ("Grant", {}, "metrics", ErrorType.REQUIRED, "nothing"),
        ("Deny", {"gpu": "1"}, "budget", ErrorType.FORBIDDEN, "denied"),
    ],
)
def test_a_decision_grants_only_budget_that_was_requested(
    verdict: str, metrics: Object, field: str, error_type: ErrorType, fact: object
) -> None:
    [found] = check({"decision": verdict, "budget": {"metrics": metrics}}, FOR_BUDGET, NOW)

    assert (found.field, found.type) == (field, error_type)
    assert mentions(found.message, fact)
