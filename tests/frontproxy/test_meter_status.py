"""A Shoot's meter can write its own entry in a Meter's status, but none that other teams' quotas depend on."""

import pytest

from apis.meta.values import Object
from tests.builders import a_meter, an_object
from tests.facts import mentions

pytestmark = pytest.mark.integration

OPERATOR = "operator"


def shoot_in(namespace: str) -> Object:
    return {"namespace": namespace, "name": "dev", "uid": "1"}


async def test_a_shoots_meter_only_reports_on_its_project(server, cluster, namespace) -> None:
    def may(spec: Object) -> bool:
        asked = spec["resourceAttributes"]
        is_granted = asked["resource"] == "meters" or asked.get("namespace") == namespace
        return bool(is_granted or spec["user"] == OPERATOR)

    async def report(user: str, *entries: Object, manager: str = "") -> tuple[int, Object]:
        status, body = await server.ask(
            f"meters/pods/status?force=true&fieldManager={manager or user}",
            pair=server.authorities.users.client(user, "users"),
            method="PATCH",
            headers={"Content-Type": "application/apply-patch+yaml"},
            body=an_object("Meter", name="pods", status={"clusters": list(entries)}),
        )
        return status, body

    cluster.may = may
    pair = server.authorities.users.client(OPERATOR, "users")
    assert (await server.ask("meters", pair=pair, method="POST", body=a_meter()))[0] == 201
    assert (await report(OPERATOR, {"name": "east"}))[0] == 200

    answers = {
        "change": await report("dev", {"name": "east", "uncountedNamespaces": [{"name": "shop"}]}),
        "adopt": await report("dev", {"name": "east", "shoot": shoot_in(namespace)}),
        "invent": await report("dev", {"name": "west"}),
        "other project": await report("dev", {"name": "dev", "shoot": shoot_in("garden")}),
        "remove": await report("dev", manager=OPERATOR),
    }

    assert {what: status for what, (status, _) in answers.items()} == dict.fromkeys(answers, 403)
    assert mentions(answers["change"][1]["message"], "east", "quotaclaims/status", "all namespaces")
    assert (await report("dev", {"name": "dev", "shoot": shoot_in(namespace)}))[0] == 200
    assert (await report("dev"))[0] == 200
