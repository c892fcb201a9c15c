"""QuotaReviews and `kubectl quota why` for pods that omit a limited resource, on a server without a cluster."""

import asyncio
from pathlib import Path

import pytest

from apis.garden.v1beta1.common.omitted_resources import OMITTED
from apis.meta.encoding.codec import encode_yaml
from quotaapi.cli.kubectl_quota import main
from quotaapi.cli.kubectl_quota.commands import DOES_NOT_FIT
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_core, a_pod, a_quota, an_object
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

HERE = {"kubernetes.io/metadata.name": "garden-dev"}


def a_team_quota(action: str = "Deny") -> Object:
    quota = a_quota(name="team", scope="shared", metrics={"requests.cpu": "4", "limits.memory": "4Gi"}, selects=HERE)
    quota["spec"]["action"] = action
    return quota


async def review(api: Api, omitted: str) -> Answer:
    question = an_object("QuotaReview", name="review", namespace="garden-dev", spec={"metrics": {"pods": "1"}})
    question["metadata"]["annotations"] = {OMITTED: omitted}
    return await api.create(question)


async def test_a_review_names_the_containers_that_omit_a_limited_metric(api: Api) -> None:
    await api.have(a_team_quota())

    refused = (await review(api, "limits.cpu=main;requests.cpu=main,proxy")).body["status"]

    cause = {"reason": "ResourceOmitted", "field": "garden-trial/team[requests.cpu]"}
    assert (refused["allowed"], refused["causes"]) == (False, [cause | {"message": "containers=main+proxy"}])
    assert (await review(api, "limits.cpu=main")).body["status"]["allowed"]


@pytest.mark.parametrize("omitted", ["cpu=main", "requests.cpu=main limits.cpu=main", "true"])
async def test_a_malformed_annotation_is_no_reason_to_allow_a_review(api: Api, omitted: str) -> None:
    assert (await review(api, omitted)).causes == [(f"metadata.annotations[{OMITTED}]", "FieldValueInvalid")]


@pytest.mark.parametrize("action", ["Deny", "Warn"])
async def test_why_agrees_until_the_file_has_a_limit_range(
    api: Api, server: ServerProcess, tmp_path: Path, capsys: pytest.CaptureFixture[str], action: str
) -> None:
    await api.have(a_team_quota(action))
    pod = a_pod("web", "garden-dev", {"cpu": "1"})
    defaults = {"limits": [{"type": "Container", "default": {"memory": "1Gi"}}]}

    async def why(*objects: Object) -> tuple[int, str]:
        (tmp_path / "file.yaml").write_bytes(b"---\n".join(map(encode_yaml, objects)))
        flags = [f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}", f"--filename={tmp_path / 'file.yaml'}"]
        code = await asyncio.to_thread(main, ["why", "-n", "garden-dev", *flags])
        return code, " ".join(capsys.readouterr().out.split())

    code, shown = await why(pod)
    assert code == (DOES_NOT_FIT if action == "Deny" else 0)
    assert not shown.startswith("It fits.")
    assert mentions(shown, "failed quota:", "limits.memory for: main", "garden-trial/team", "LimitRange")

    code, shown = await why(pod, a_core("LimitRange", "defaults", "garden-dev", spec=defaults))
    assert (code, shown.startswith("It fits.")) == (0, True)
