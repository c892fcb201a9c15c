"""`quotaapi observe` gives an example price to each device that it finds."""

from unittest.mock import AsyncMock, Mock

from quotaapi.cli.observe.counting import price_new_devices
from quotaapi.meter.service import MeterService
from tests.helpers.objects.prices import STARTED, pod_price


async def test_a_slice_pays_its_share_of_a_gpu() -> None:
    requests = {"nvidia.com/mig-7g.80gb": "2", "example.com/fpga": "1"}
    inventory = Mock(config=Mock(meter={"spec": {}}))
    inventory.objects.values = {"pod": Mock(price=pod_price(requests, STARTED))}
    server = AsyncMock()

    assert await price_new_devices(server, Mock(MeterService, inventories={"pods": inventory}))

    _method, _path, patch = server.request.call_args.args
    assert pod_price(requests, STARTED, **patch["spec"]).running["cost"] == 5 * 10**9
