"""Who may use the emergency switch. tests/integration/meter/test_robustness.py shows what it does."""

from unittest.mock import Mock

import pytest

from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings


@pytest.mark.parametrize(("shoot", "is_in_effect"), [(None, True), (("garden-dev", "web"), False)])
async def test_the_tenant_of_a_shoot_has_no_emergency_switch(shoot, is_in_effect: bool) -> None:
    service = MeterService(Mock(), Mock(), MeterSettings("east", shoot=shoot))

    assert service.set_emergency(is_on=True) is is_in_effect
    assert service.set_emergency(is_on=False) is False
