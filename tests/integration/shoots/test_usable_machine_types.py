"""Nothing offers a machine type that the CloudProfile lacks or has retired, or that a quota forbids."""

import re

import pytest

from apis.garden.v1beta1.gardener.secretbindings import PROFILE_LABEL
from quotaapi.console.model.headroom import headroom_by_binding
from tests.helpers.clients.api import Api
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import (
    MACHINES,
    a_binding,
    a_priced_profile,
    a_profile,
    a_quota,
    a_request,
    a_shoot,
    a_worker,
    an_object,
)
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


@pytest.mark.parametrize("has_range", [False, True])
@pytest.mark.parametrize(("asked", "status"), [("large", 422), ("unknown", 422), ("gpu", 403)])
async def test_a_refusal_only_recommends_types_that_would_be_accepted(api: Api, asked, status, has_range) -> None:
    await have_share(api, "small", "large")
    if has_range:
        limits = [{"type": "Shoot", "max": {"cpu": "100"}}]
        await api.have(an_object("ShootLimitRange", name="range", namespace="garden-dev", spec={"limits": limits}))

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
    assert any(mentions(warning, "garden-trial/quota", "machine types", "GPU") for warning in answer.warnings) == warns


async def have_two_accounts(api: Api, share: list[str] | None, total: list[str] | None, *, labelled: bool) -> None:
    """The project has the share `quota` and the total `total` on aws, and another share on gcp."""
    quotas = [a_quota(scope="project", metrics={"gpu": "0"}), a_quota(name="total", metrics={"cpu": "100"})]
    for quota, types in zip(quotas, (share, total), strict=True):
        quota["spec"] |= {"machineTypes": types} if types else {}
    bindings = {"aws": a_binding(quotas=["quota", "total"]), "gcp": a_binding(name="gcp", quotas=["gcp"], secret="gcp")}
    for name, binding in bindings.items():
        binding["metadata"]["labels"] = {PROFILE_LABEL: name} if labelled else {}
    aws = a_profile(machines={**MACHINES, "p3": MACHINES["gpu"]})
    gcp = a_profile(name="gcp", machines={"n1": MACHINES["small"], "a2": MACHINES["gpu"]})
    await api.have(aws, gcp, *quotas, a_quota(name="gcp", scope="project"), *bindings.values())


@pytest.mark.parametrize(("allowed", "advice"), [(["small", "n1", "typo"], '"small"'), (["n1"], "administrator")])
async def test_a_refusal_omits_allowed_types_that_the_profile_lacks(api: Api, allowed, advice) -> None:
    await have_two_accounts(api, allowed, None, labelled=True)

    answer = await api.create(a_shoot(workers=[a_worker(machine="large")]))

    assert answer.status == 403
    assert mentions(answer.message, advice)
    assert not any(name in answer.message for name in ("n1", "typo"))


@pytest.mark.parametrize(
    ("worker", "usable", "unpriced"),
    [({"machine": "gpu"}, "small", "large"), ({"machine": "x"}, "small", "large"), ({"volume": "x"}, "gp2", "io1")],
)
async def test_a_refusal_omits_types_without_a_price_if_cost_is_limited(api: Api, worker, usable, unpriced) -> None:
    quota = a_quota(metrics={"cost": "100"})
    quota["spec"]["machineTypes"] = ["small", "large"]
    await api.have(a_priced_profile(small="1", gpu="3", gp2="0.01"), quota, a_binding(quotas=["quota"]))

    answer = await api.create(a_shoot(workers=[a_worker(**worker)]))

    assert f'"{usable}"' in answer.message
    assert f'"{unpriced}"' not in answer.message


@pytest.mark.parametrize(
    ("share", "total", "labelled", "listed"),
    [
        (["small"], None, True, {"gpu", "p3"}),
        (["small"], None, False, {"gpu", "p3"}),
        (["small", "a2"], None, True, {"gpu", "p3"}),
        (["small"], ["small", "p3"], True, {"p3"}),
        (["small", "gpu"], ["small", "p3"], True, {"p3"}),
        (["small", "gpu"], ["small"], True, set()),
        (None, ["small"], True, set()),
    ],
)
async def test_a_grant_only_lists_types_that_the_account_offers(api: Api, share, total, labelled, listed) -> None:
    await have_two_accounts(api, share, total, labelled=labelled)
    await api.have(a_request(metrics={"gpu": "1"}))

    answer = await api.request("PUT", "namespaces/garden-dev/quotarequests/request/approval", {"decision": "Grant"})

    (warning,) = (warning for warning in answer.warnings if "machine types" in warning)
    assert set(re.findall(r"\b(?:gpu|p3|a2)\b", warning)) == listed
    assert "garden-trial/total" not in warning


@pytest.mark.parametrize("labelled", [False, True])
async def test_a_grant_lists_no_other_accounts_type_once_the_profile_is_deleted(api: Api, labelled: bool) -> None:
    await have_two_accounts(api, ["small"], None, labelled=labelled)
    await api.have(a_request(metrics={"gpu": "1"}))
    assert (await api.request("DELETE", "cloudprofiles/aws")).status == 200

    answer = await api.request("PUT", "namespaces/garden-dev/quotarequests/request/approval", {"decision": "Grant"})

    (warning,) = answer.warnings
    assert mentions(warning, "no usable machine type")
    assert "a2" not in warning


async def test_a_misspelled_type_is_not_answered_with_a_retired_one(api: Api) -> None:
    await have_share(api)

    answer = await api.patch("Quota", "garden-trial", "quota", {"spec": {"machineTypes": ["smal"]}})

    (warning,) = answer.warnings
    assert mentions(warning, "small")
    assert "large" not in warning
