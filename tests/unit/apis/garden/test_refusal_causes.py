"""The causes of a refusal can be read back exactly."""

from dataclasses import asdict, replace
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.refusal_causes import (
    ExceededLimit,
    ExhaustedBudget,
    Recourse,
    Shortage,
    objections_of,
    refusal_message,
    shortages_of,
)
from apis.meta.types.quantity import NANOS
from quotaapi.cli.kubectl_quota_flags import parse

JUNE = datetime(2026, 6, 1, tzinfo=UTC)

_nanos = st.integers(0, 2**62) | st.integers(0, 2**30).map(lambda n: n * 2**20 * NANOS)
_metric = (
    st.sampled_from([("a", "b"), ("team-1", "gpu.total")]),
    st.sampled_from(["cpus", "memory", "cost", "requests.nvidia.com/gpu", "example.com/cache"]),
    st.sampled_from(["BinarySI", "DecimalSI"]),
)
_recourses = st.builds(Recourse, st.booleans(), st.text())
_shortages = st.builds(ExceededLimit, *_metric, _nanos, _nanos, _nanos, _recourses) | st.builds(
    ExhaustedBudget, *_metric, _nanos, _nanos, st.sampled_from([None, JUNE]), _recourses
)


@given(_shortages)
def test_a_cause_is_read_back_exactly(shortage: Shortage) -> None:
    [read] = shortages_of([asdict(shortage.cause())])

    assert replace(read, format=shortage.format) == shortage


def test_a_client_builds_the_sentence_from_the_causes() -> None:
    budget = "spent=501500m,budget=500,requestable=true,renewsAt=2026-06-01T00:00:00Z"
    causes = [
        {"reason": "BudgetSpent", "field": "a/b[gpu]", "message": budget},
        {"reason": "Objection", "field": "", "message": "it is too big"},
    ]

    assert refusal_message(shortages_of(causes), objections_of(causes), "dev") == (
        "exceeded quota: b, the budget of gpu is spent (501.5 of 500 hours), and it renews at "
        "2026-06-01T00:00:00Z (quota a/b); it is too big; ask for more with "
        "`kubectl quota request NAME -n dev --quota a/b --budget gpu=AMOUNT --reason TEXT`"
    )


def test_a_refusal_quotes_the_contact_and_names_a_command_for_exactly_what_is_missing() -> None:
    recourse, gib = Recourse(requestable=True, contact="Ada\n\x1b[2J"), 2**30 * NANOS
    shortages = [
        ExceededLimit(
            ("a", "b"), "requests.memory", "BinarySI", 3 * gib + NANOS, 6 * gib, 8 * gib, recourse
        ),
        ExceededLimit(("a", "b"), "pods", "DecimalSI", NANOS, 4 * NANOS, 2 * NANOS, recourse),
    ]

    message = refusal_message(shortages, namespace="dev")

    assert r'; the contact for a/b is "Ada\n\x1b[2J"; ' in message
    flags = parse(message.split("`")[1].replace("NAME", "more").split()[2:])
    assert (flags.namespace, flags.quota) == ("dev", ("a", "b"))
    assert dict(flags.metric) == {"requests.memory": str(2**30 + 1), "pods": "3"}


@pytest.mark.parametrize("message", ["", "no room", "requested=x,used=1,limited=1", None])
def test_a_cause_of_another_form_is_skipped(message: str | None) -> None:
    assert shortages_of([{"reason": "QuotaExceeded", "field": "a/b[c]", "message": message}]) == []
