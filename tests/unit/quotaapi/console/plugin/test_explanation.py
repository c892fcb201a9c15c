"""What `kubectl quota why` makes of a refusal."""

from dataclasses import asdict

import pytest

from admission.quota.model.refusal import exceeded
from admission.quota.model.usage import limits_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.why.explanation import print_review


def reasons(capsys: pytest.CaptureFixture[str], reason: str, *causes: Object) -> list[str]:
    print_review(View(), {"allowed": False, "reason": reason, "causes": causes})
    verdict, *lines = capsys.readouterr().out.splitlines()
    assert verdict == "It does not fit."
    return [line.strip() for line in lines]


@pytest.mark.parametrize(
    ("metric", "needs", "used", "hard", "said"),
    [
        ("shoots", "1", "5", "5", "clusters: it needs 1, and lab/q has 0 of 5 left."),
        ("cpu", "1500m", "3", "4", "cpu: it needs 1.5, and lab/q has 1 of 4 left."),
        ("memory", "1Ti", "24Gi", "1Ti", "memory: it needs 1024Gi, and lab/q has 1000Gi of 1024Gi left."),
        ("memory", "64Gi", "1200Gi", "1.2Ti", "memory: it needs 64Gi, and lab/q has 28.8Gi of 1228.8Gi left."),
        ("cost", "0.5", "3", "2", "cost: it needs 0.50, and lab/q is already 1.00 over its limit, at 3.00 of 2.00."),
    ],
)
def test_an_exceeded_limit_is_one_sentence_in_one_unit(capsys, metric, needs, used, hard, said) -> None:
    over = exceeded(
        QuotaRef("lab", "q"), limits_of({metric: hard}), {metric: nanos_of(used)}, {metric: nanos_of(needs)}
    )
    causes = [asdict(over[0].cause()), {"reason": "Objection", "message": "too old"}]

    assert reasons(capsys, "refused", *causes) == [said, "too old"]


def test_a_spent_budget_is_shown_with_its_amounts(capsys) -> None:
    cause = {"reason": "BudgetSpent", "field": "lab/q[gpu]", "message": "spent=501500m,budget=500"}

    assert "501.5 of 500 hours" in " ".join(reasons(capsys, "refused", cause))


def test_a_field_is_named_by_its_path(capsys) -> None:
    path = "spec.cloud.aws.workers[0].volumeSize"
    cause = {"reason": "FieldValueRequired", "field": path, "message": "Required value"}

    assert reasons(capsys, f"{path}: Required value", cause) == [f"{path}: Required value"]


def test_a_cause_needs_no_field_and_cannot_control_the_terminal(capsys) -> None:
    assert reasons(capsys, "denied", {"message": "\x1b[2J"}) == ["[U+001B][2J"]
