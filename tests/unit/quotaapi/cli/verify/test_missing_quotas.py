"""The verifier allows a quota to be missing only for annotated bindings without charges."""

import pytest

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot


@pytest.mark.parametrize(("annotation", "shoots", "reported"), [("true", 0, False), ("true", 1, True), ("", 0, True)])
def test_a_missing_quota_is_reported_unless_its_bindings_wait_for_it(
    annotation: str, shoots: int, *, reported: bool
) -> None:
    simulator = QuotaSimulator()
    binding = a_binding(quotas=["quota"])
    binding["metadata"]["annotations"] = {ALLOW_MISSING: annotation}
    for obj in (a_profile(), a_quota(), binding, *[a_shoot()] * shoots):
        simulator.put(obj)
    del simulator.records[object_key("quotas", "garden-trial", "quota")]

    violations = Verifier().load(1, simulator.records.values())

    assert [violation.found for violation in violations] == ["no such quota"] * reported
