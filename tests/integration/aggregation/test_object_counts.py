"""A whole server enforces the cluster's ResourceQuotas, and reports their usage."""

import asyncio
import sys
from typing import Any

import pytest

from tests.helpers.clients.api import path_of
from tests.helpers.objects.admission_configurations import SHOOT_COUNT, a_resource_quota
from tests.helpers.objects.builders import a_binding, a_profile, a_shoot, an_object
from tests.helpers.server.process import ROOT
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration


async def test_a_create_its_dry_run_and_its_review_agree(server, cluster, authorities, namespace, etcd_url) -> None:
    admin = authorities.users.client("root", "system:masters")
    quota = a_resource_quota(namespace, "1")
    cluster.put(quota | {"status": {**quota["spec"], "used": {SHOOT_COUNT: "7"}}})
    cluster.secrets.add((namespace, "account"))

    async def create(obj, query="") -> Any:
        return await server.ask(path_of(obj) + query, pair=admin, method="POST", body=obj)

    def used() -> object:
        return cluster.objects["resourcequotas", namespace, "objects"]["status"]["used"]

    await until(lambda: used() == {SHOOT_COUNT: "0"}, in_thread=True)
    binding = a_binding(namespace=namespace, quota_namespace=namespace)
    for obj in (a_profile(), binding, a_shoot(namespace=namespace)):
        assert (await create(obj))[0] == 201
    second = a_shoot(name="second", namespace=namespace)

    code, refusal = await create(second)
    _, review = await create(an_object("QuotaReview", name="review", namespace=namespace, spec={"shoot": second}))

    assert code == 403
    assert "exceeded quota: objects" in refusal["message"]
    assert await create(second, "?dryRun=All") == (code, refusal)
    assert (review["status"]["allowed"], review["status"]["reason"]) == (False, refusal["message"])
    await until(lambda: used() == {SHOOT_COUNT: "1"}, in_thread=True)
    verify = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "quotaapi", "verify", "--etcd-servers", etcd_url, cwd=ROOT
    )
    assert await verify.wait() == 0
