"""The functions that Meters have in addition to those of Kubernetes."""

import pytest

from admission.meter_pricing.functions import DIALECT
from admission.policy.cel.compiler import compile_expression
from admission.policy.cel.evaluation import CostLimitExceeded, Frame


@pytest.mark.parametrize(
    ("text", "cost"), [("2 * quantity('1Gi')", 101), ("quantity('1Gi') / 2", 101), ("[quantity(1), 2].sum()", 170)]
)
def test_arithmetic_with_quantities_needs_exactly_its_cost(text: str, cost: int) -> None:
    """If a release raises a cost, Meters that were close to the limit start to fail."""
    expression = compile_expression(text, {}, DIALECT)

    expression(Frame({}, cost))
    with pytest.raises(CostLimitExceeded):
        expression(Frame({}, cost - 1))
