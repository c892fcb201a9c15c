"""Nothing offers a machine type that the CloudProfile has retired, or that a quota forbids."""

import pytest

from apis.garden.v1beta1.gardener.secretbindings import PROFILE_LABEL
from quotaapi.console.model.headroom import headroom_by_binding
from tests.helpers.clients.api import Api
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import MACHINES, a_binding, a_profile, a_quota, a_request, a_shoot, a_worker
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]


async def have_share(api: Api, *types: str, retired: str = "large") -> None:
    profile = a_profile(machines={**MACHINES, retired: {**MACHINES[retired], "usable": False}})
    share = a_quota(scope="project", metrics={"cpu": "20", "gpu": "0"})
    if types:
        share["spec"]["machineTypes"] = list(types)
    binding = a_binding(quotas=["quota"])
    binding["metadata"]["labels"] = {PROFILE_LABEL: "aws"}
    await api.have(profile, share, binding)


async def test_a_retired_type_is_not_listed_even_if_another_account_has_it(api: Api) -> None:
    await api.have(a_profile(name="other"))
    await have_share(api, "small", "large")

    async def lists_only_small() -> bool:
        applied = await api.items("AppliedQuota", "garden-dev")
        return [headroom.machine_types for headroom in headroom_by_binding(applied)] == [["small"]]

    await until(lists_only_small)


@pytest.mark.parametrize(("asked", "status"), [("large", 422), ("unknown", 422), ("gpu", 403)])
async def test_a_refusal_only_recommends_types_that_would_be_accepted(api: Api, asked: str, status: int) -> None:
    await have_share(api, "small", "large")

    answer = await api.create(a_shoot(workers=[a_worker(machine=asked)]))

    assert answer.status == status
    assert mentions(answer.message, '"small"')
    assert not any(f'"{other}"' in answer.message for other in {"large", "gpu"} - {asked})


@pytest.mark.parametrize(
    ("types", "retired", "metric", "warns"),
    [
        (["small"], "large", "gpu", True),
        (["small", "gpu"], "gpu", "gpu", True),
        (["small", "gpu"], "large", "gpu", False),
        ([], "large", "gpu", False),
        (["small"], "large", "cpu", False),
    ],
)
async def test_approving_a_gpu_that_no_allowed_type_has_warns(api: Api, types, retired, metric, warns) -> None:
    await have_share(api, *types, retired=retired)
    await api.have(a_request(metrics={metric: "1"}))

    answer = await api.request("PUT", "namespaces/garden-dev/quotarequests/request/approval", {"decision": "Grant"})

    assert answer.status == 200
    assert (
        any(mentions(warning, "garden-trial/quota", "spec.machineTypes", "GPU") for warning in answer.warnings) == warns
    )
