"""Only an administrator can lift the bound on the number of a namespace's claims."""

from dataclasses import replace

import pytest

from admission.quota.write_rules.claim_bound import ClaimCount, near_claim_bound
from apis.meta.errors import StatusError
from tests.helpers.facts import mentions
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.objects.prices import nanos


def fill(simulator: QuotaSimulator) -> int:
    """Stores claims until one is refused, and returns their number."""
    for number in range(10):
        try:
            simulator.put(a_claim(f"claim-{number}", {"count/pods": "1"}, binding=None))
        except StatusError:
            return number
    return 10


@pytest.mark.parametrize(
    ("of_root", "of_child", "expected"), [("pods", "pods", 3), ("pods", "quotaclaims", 3), ("quotaclaims", "pods", 6)]
)
def test_a_top_level_quota_replaces_the_bound(of_root: str, of_child: str, expected: int) -> None:
    simulator = QuotaSimulator()
    simulator.dependencies = replace(simulator.dependencies, max_claims=3)
    simulator.namespaces.put("garden-dev", {})
    for name, metric, parent in (("root", of_root, None), ("child", of_child, "garden-trial/root")):
        quota = a_quota(name=name, scope="shared", metrics={metric: "6"}, selects={}, parent=parent)
        quota["metadata"]["uid"] = name
        simulator.put(quota)

    assert fill(simulator) == expected

    simulator.put(a_claim("claim-0", {"count/pods": "1", "pods": "1"}, binding=None))


@pytest.mark.parametrize(("replicas", "is_refused"), [(2, False), (3, True)])
def test_a_review_of_several_claims_counts_all_of_them(replicas: int, is_refused: bool) -> None:
    added = nanos({"quotaclaims": replicas})

    claims = near_claim_bound(added, nanos({"quotaclaims": 1}), [], max_claims=3)

    assert claims is not None
    assert claims.is_too_high == is_refused


def test_a_refusal_names_the_count_that_exceeds_the_bound() -> None:
    assert mentions(ClaimCount(added=6, existing=1, maximum=5).objection(), "7", "5")
