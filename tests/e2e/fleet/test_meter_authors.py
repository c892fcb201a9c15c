"""Whoever writes Meters learns nothing about a password, on the hub or in a member.

The hub's meter may read everything. The member's has the chart's roles, which cover neither Secrets nor ConfigMaps.
"""

from base64 import b64decode

import pytest

from apis.garden.v1beta1.metering.meter_access import EXPRESSIONS_IGNORED
from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.group import GROUP
from apis.meta.encoding.codec import decode_json, encode
from apis.meta.values import Object
from quotaapi.meter.installation.configuration import NAME
from tests.helpers.etcd.gateway import b64, call_kv
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.metering import WEBHOOKS, create_namespaces
from tests.helpers.objects.builders import a_core

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

PASSWORD = b64("made-up-password")
LENGTH = "example.com/length"
METERS = f"/registry/{GROUP}/meters/"


def revealing(source: str) -> list[Object]:
    """Returns charges that put a password into an error if the object is named `error`, and else into an amount."""
    password = f"{source}.data.password"
    return [{"metrics": f"object.metadata.name == 'error' ? fail({password}) : {{'{LENGTH}': size({password})}}"}]


def store_unvalidated(etcd_url: str, name: str, **spec: object) -> None:
    """Stores a variant of the Meter `secrets` directly in etcd, as an earlier release or a hostile hub could."""
    (stored,) = call_kv(etcd_url, "range", key=b64(METERS + "secrets"))["kvs"]
    header, _, body = b64decode(stored["value"]).partition(b"\n")
    meter = decode_json(body).value
    meter["metadata"] |= {"name": name, "uid": name, "generation": 2}
    meter["spec"] |= spec
    call_kv(etcd_url, "put", key=b64(METERS + name), value=b64((header + b"\n" + encode(meter)).decode()))


async def test_no_meter_reveals_a_password(environment, cluster, metering, fleet, api) -> None:
    team = metering.team({"count/secrets": "4", LENGTH: "1k"})
    (here,) = team.namespaces
    assert (await api.create(team.meter("secrets", charges=revealing("object")))).status == 422
    metering.start("--reservation-timeout=5s")
    member = fleet.join("east").cluster
    create_namespaces(team, member)
    cluster.apply(team.meter("secrets"), team.meter("configmaps", charges=[{"metrics": "fail(object.data.password)"}]))
    reference = {"name": "db", "resources": [{"apiVersion": "v1", "resource": "secrets"}], "objectName": "'amount'"}
    etcd_url = environment.etcd_url
    store_unvalidated(etcd_url, "tokenreviews.authentication.k8s.io", action="Warn")
    store_unvalidated(etcd_url, "secrets", charges=revealing("object"))
    store_unvalidated(etcd_url, "serviceaccounts", references=[reference], charges=revealing("references.db"))
    cluster.wait(lambda: EXPRESSIONS_IGNORED in encode(metering.conditions("secrets")).decode())

    def refusal(kind: str) -> str:
        obj = a_core(kind, "another", here) | {"data": {"password": PASSWORD}}
        return str(member.kubectl("create", "-f-", "--dry-run=server", stdin=encode(obj), check=False).stderr.decode())

    member.wait(lambda: mentions(refusal("ConfigMap"), "permission", "configmaps"))
    for place in (cluster, member):
        for name in ("amount", "error"):
            place.apply(a_core("Secret", name, here) | {"data": {"password": PASSWORD}})
            place.apply(a_core("ServiceAccount", name, here))
        assert "tokenreviews" not in str(place.get(WEBHOOKS, NAME))

    await team.until_used(api, {"count/secrets": "4", LENGTH: "0"})
    assert mentions(refusal("Secret"), "exceeded quota", "count/secrets")
    cluster.wait(lambda: EXPRESSIONS_IGNORED in ready_condition(cluster.get("meter/secrets")["status"])["message"])
    cluster.wait(
        lambda: "no expression is evaluated" in ready_condition(cluster.get("meter/configmaps")["status"])["message"]
    )
    assert LENGTH not in str(team.claims())
    for plural in ("meters", "meteredclusters", "quotaclaims", "quotas", "refusals", "bills", "usagereports"):
        answer = await api.request("GET", plural)
        assert answer.status == 200, answer
        assert PASSWORD not in str(answer.body)
