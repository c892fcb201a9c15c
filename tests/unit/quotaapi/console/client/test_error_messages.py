"""What a person reads about a failed request."""

import ssl
from unittest.mock import AsyncMock, Mock

import aiohttp
import pytest

from apis.garden.v1beta1.register import QUOTA, RESOURCES
from apis.meta import errors
from quotaapi.console.client.calls import call, path_of
from quotaapi.console.client.error_messages import Fault, faults
from quotaapi.console.client.hub import refuse_member
from quotaapi.console.client.team_roles import EDITED_BY_TEAMS
from quotaapi.kube.errors import KubeError, KubeUnavailable, error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.facts import mentions


async def shown(method: str, status: int, message: str) -> list[Fault]:
    client = AsyncMock()
    client.request.side_effect = error_of(KubeResponse(status, {"message": message}))
    with pytest.raises(KubeError) as raised:
        await call(client, method, path_of("quotas", "lab"))
    return faults(raised.value, "https://k", {})


@pytest.mark.parametrize("status", [400, 403, 404, 409, 422])
@pytest.mark.parametrize("message", ["shoots must be greater than or equal to 3", "404 GPUs are too many"])
async def test_the_message_of_a_webhook_is_shown_unchanged(status: int, message: str) -> None:
    assert await shown("POST", status, message) == [Fault(message)]


async def test_a_server_without_the_api_is_named_as_such() -> None:
    assert await shown("GET", 404, "any words") == [Fault("The API server does not serve quotas.")]


@pytest.mark.parametrize(
    ("error", "field", "facts"),
    [
        (errors.already_exists(QUOTA, "q"), "metadata.name", ['"q"', "taken"]),
        (errors.namespace_not_found("lab"), "bindToNamespace", ["namespace", '"lab"']),
    ],
)
def test_the_field_of_a_status_is_found_whatever_its_message(error, field, facts) -> None:
    reworded = error_of(KubeResponse(error.code, error.status() | {"message": "other words"}))

    [fault] = faults(reworded, "", {"metadata.name": "q", "bindToNamespace": "lab"})

    assert fault.field == field
    assert mentions(fault.text, *facts)


@pytest.mark.parametrize(
    ("cause", "expected"),
    [
        (aiohttp.ClientConnectorError(Mock(), OSError()), "cannot be reached"),
        (aiohttp.ServerDisconnectedError(), "cannot be reached"),
        (aiohttp.ClientConnectorCertificateError(Mock(), ssl.CertificateError()), "not trusted"),
    ],
)
def test_an_outage_names_no_exception(cause, expected) -> None:
    error = KubeUnavailable(type(cause).__name__)
    error.__cause__ = cause

    (fault,) = faults(error, "https://k", {})

    assert expected in fault.text
    assert "Error" not in fault.text


def test_the_amounts_of_a_spent_budget_come_from_its_cause() -> None:
    cause = {"reason": "BudgetSpent", "field": "lab/q[cost]", "message": "spent=1200,budget=1k,currency=EUR"}

    message, amounts = faults(error_of(KubeResponse(403, {"message": "no", "details": {"causes": [cause]}})), "", {})

    assert message == Fault("no")
    assert mentions(amounts.text, "lab/q", "1200.00 of 1000.00 EUR")


@pytest.mark.parametrize("is_authorized", [True, False])
async def test_a_refused_write_only_names_a_role_if_the_user_lacks_it(is_authorized: bool) -> None:
    client = AsyncMock()
    review = KubeResponse(201, {"status": {"allowed": is_authorized}})
    client.request.side_effect = [error_of(KubeResponse(403, {"message": "any words"})), review]

    with pytest.raises(KubeError, match="any words") as raised:
        await call(client, "POST", path_of("quotarequests", "lab"))

    assert mentions(raised.value.message, "quotaapi:edit") is not is_authorized


def test_the_advice_covers_all_that_teams_can_write() -> None:
    assert {resource.plural for resource in RESOURCES if resource.writers == "edit"} == EDITED_BY_TEAMS


async def test_a_user_who_may_not_look_up_the_hub_is_told_the_permission() -> None:
    client = AsyncMock()
    client.request.side_effect = [error_of(KubeResponse(status, {})) for status in (404, 403)]

    with pytest.raises(KubeError) as raised:
        await refuse_member(client, "lab")

    assert mentions(raised.value.message, "kube-public/quotaapi-hub", "readerGroups")
