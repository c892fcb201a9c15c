"""A tenant's write counts against its limit with all the bytes that the server decodes and stores for it."""

import math

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.aggregated import EXEMPT
from tests.helpers.server.single_burst import BURST_BYTES, PROGRAM

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def server_options() -> dict[str, object]:
    return {"program": PROGRAM}


@pytest.mark.parametrize("padded", ["object", "ledger"])
async def test_a_small_patch_counts_with_all_that_it_stores(cluster, connect, namespace, padded) -> None:
    here = {"team": namespace}
    cluster.add_namespace(namespace, labels=here)
    quota = a_quota(namespace=namespace, scope="shared", metrics={"cpu": "1k"}, selects=here)
    claim = a_claim(metrics={"cpu": "1"}, namespace=namespace, binding=None)
    size = 30_000
    (claim if padded == "object" else quota)["metadata"]["annotations"] = {"padding": "x" * size}
    await Api(connect(EXEMPT)).have(quota)
    await Api(connect(EXEMPT)).have(claim)
    api = Api(connect(namespace))
    cost = 2 * size if padded == "object" else size  # The object is also decoded.
    affordable = math.ceil(BURST_BYTES / cost)
    patches = [{"spec": {"metrics": {"cpu": str(count + 2)}}} for count in range(affordable + 1)]

    statuses = [(await api.patch("QuotaClaim", namespace, "claim", patch)).status for patch in patches]

    assert statuses == [200] * affordable + [429]


async def test_a_refused_body_of_brackets_uses_up_the_write_rate(connect, namespace, quotas) -> None:
    api = Api(connect(namespace))
    options = {"data": b"[" * 2048, "headers": {"Content-Type": "application/json"}}
    cost = 16 * 2048
    affordable = math.ceil(BURST_BYTES / cost)

    statuses = [(await api.request("POST", quotas, **options)).status for _ in range(affordable + 1)]

    assert statuses == [400] * affordable + [429]
