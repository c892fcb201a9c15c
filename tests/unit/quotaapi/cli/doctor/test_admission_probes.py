"""A probe that says nothing about admission is skipped. `tests/e2e` runs the probes against real policies."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from apis.garden.v1beta1.register import QUOTA
from apis.meta import errors
from apis.meta.values import Object
from quotaapi.cli.doctor.admission_checks import check_quota_changes
from quotaapi.cli.doctor.admission_probes import probe_quota_update
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.objects.builders import a_quota
from tests.helpers.objects.doctor_states import SOUND


async def severities(client: AsyncMock, *quotas: Object) -> list[str]:
    result = await probe_quota_update(client, quotas, "quotaapi")
    return [finding.severity for finding in check_quota_changes(replace(SOUND, quota_update=result))]


@pytest.mark.parametrize(
    ("status", "severity"),
    [
        (errors.not_found(QUOTA, "quota"), "skipped"),
        (errors.conflict(QUOTA, "quota"), "skipped"),
        (errors.service_unavailable("etcd is away"), "skipped"),
        (errors.too_many_requests("busy"), "skipped"),
        (errors.forbidden(QUOTA, "quota", "no permission"), "skipped"),
        (errors.denied_by_policy(QUOTA, "quota", "no owner", "Forbidden"), "warning"),
        (errors.internal_error("failed calling webhook"), "error"),
    ],
)
async def test_only_an_answer_from_admission_is_a_problem(status: errors.StatusError, severity: str) -> None:
    client = AsyncMock()
    client.request.side_effect = error_of(KubeResponse(status.code, {"details": status.details}))

    assert await severities(client, a_quota()) == [severity]


async def test_the_check_is_skipped_without_a_quota() -> None:
    assert await severities(AsyncMock()) == ["skipped"]


async def test_the_dry_run_avoids_the_namespace_that_the_exemption_covers() -> None:
    client = AsyncMock()

    assert await severities(client, a_quota(namespace="quotaapi"), a_quota(namespace="vision")) == []
    (call,) = client.request.call_args_list
    assert "/namespaces/vision/" in call.args[1]
    assert call.kwargs["query"] == {"dryRun": "All"}
