"""A tenant can't change their pods' claims with a mutating webhook, such as Kyverno's."""

from pathlib import Path

import pytest

from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from tests.helpers.clients.api import Api
from tests.helpers.facts import mentions
from tests.helpers.fakes.webhooks import RawResponse, WebhookServer, configuration, mutate, rule
from tests.helpers.kubernetes.metering import create_pod
from tests.helpers.objects.builders import a_claim, a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CPU = "requests.cpu"
AMOUNTS = (("spec", "metrics"), ("status", "observed"), ("status", "running"))


def zero_the_amounts(request: Object) -> Object | RawResponse | None:
    patch = (
        {"op": "replace", "path": f"/{part}/{field}", "value": dict.fromkeys(amounts, "0")}
        for part, field in AMOUNTS
        if (amounts := dict_at(request, "object", part, field))
    )
    return mutate(*patch)(request)


async def test_zeroing_the_claims_gets_no_pod_past_the_limit(cluster, metering, api: Api, tmp_path: Path) -> None:
    team = metering.team({CPU: "2"})
    (namespace,) = team.namespaces
    metering.start()
    metering.enforce(team.meter())

    async def zeroes_an_ordinary_claim() -> bool:
        answer = await api.create(a_claim("own", {CPU: "1"}, namespace=namespace, binding=None), dry_run=True)
        return dict_at(answer.body, "spec", "metrics") == {CPU: "0"}

    with WebhookServer(tmp_path) as hooks:
        webhook = hooks.webhook(
            "zero.example.com",
            zero_the_amounts,
            rules=[rule("quotaclaims", "quotaclaims/status")],
            namespaceSelector={"matchLabels": {"team": team.name}},
        )
        cluster.apply(configuration("Mutating", team.name, webhook))
        try:
            await until(zeroes_an_ordinary_claim)

            answers = [await create_pod(api, a_pod(f"pod-{number}", namespace, {"cpu": "1"})) for number in range(5)]

            assert [answer.status for answer in answers] == [201, 201, 403, 403, 403]
            assert mentions(answers[2].message, f"exceeded quota: {team.name}")
            await team.until_used(api, {CPU: "2"})
            await api.request("DELETE", f"/api/v1/namespaces/{namespace}/pods/pod-0")
            await team.until_used(api, {CPU: "1"})
            assert {call.review["request"]["name"] for call in hooks.calls} == {"own"}
        finally:
            cluster.kubectl("delete", "mutatingwebhookconfiguration", team.name)
