"""Responses for errors of the storage layer."""

import pytest

from apis.garden.v1beta1.register import QUOTA
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import OutcomeUnknown, TooLarge, TransactionConflict, TransactionError, Unavailable
from quotaapi.apiserver.registry.interpret import UNREADABLE, LowerError, read_error, write_error
from quotaapi.apiserver.registry.request_options import DeleteOptions
from storage.interface import BadContinueToken, Expired, TooLargeResourceVersion, UnreadableRecord
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import NAMESPACE, USER, Rig, a_query, merging
from tests.helpers.objects.builders import a_quota


@pytest.mark.parametrize(
    ("error", "code", "reason", "retry"),
    [
        (Unavailable(), 503, "ServiceUnavailable", 1),
        (OutcomeUnknown(), 504, "Timeout", 1),
        (TooLarge(), 413, "RequestEntityTooLarge", None),
        (TransactionConflict({}, 0), 409, "Conflict", None),
        (TooLargeResourceVersion(9, 1), 504, "Timeout", 1),
        (TransactionError("?"), 500, "InternalError", None),
    ],
)
def test_a_failed_write(error: LowerError, code: int, reason: str, retry: int | None) -> None:
    status = write_error(error, QUOTA, "create", "a")

    assert (status.code, status.reason, status.retry_after_seconds) == (code, reason, retry)


@pytest.mark.parametrize(
    ("error", "code", "reason", "retry"),
    [
        (Unavailable(), 503, "ServiceUnavailable", 1),
        (Expired("too old resource version: 5"), 410, "Expired", None),
        (Expired(), 410, "Expired", None),
        (TooLargeResourceVersion(9, 1), 504, "Timeout", 1),
        (BadContinueToken(), 400, "BadRequest", None),
    ],
)
def test_a_failed_read(error: LowerError, code: int, reason: str, retry: int | None) -> None:
    status = read_error(error)

    assert (status.code, status.reason, status.retry_after_seconds) == (code, reason, retry)
    assert status.message


def test_an_unknown_outcome_says_how_to_find_out() -> None:
    message = write_error(OutcomeUnknown(), QUOTA, "create", "a").message

    assert mentions(message, 'quotas.garden.sapcloud.io "a"', "unknown", "uid", "resourceVersion")


def test_a_future_version_has_the_cause_that_clients_look_for() -> None:
    status = read_error(TooLargeResourceVersion(9, 1)).status()

    assert status["details"]["causes"][0]["reason"] == "ResourceVersionTooLarge"


@pytest.mark.parametrize("verb", ["create", "update", "patch", "delete", "collection", "get", "list", "current"])
async def test_every_verb_translates_storage_errors(verb: str) -> None:
    rig = Rig()
    obj = a_quota(name="a", namespace=NAMESPACE)
    obj["metadata"]["resourceVersion"] = "5"
    await rig.backend.go_down()
    if verb == "create":
        del obj["metadata"]["resourceVersion"]
    calls = {
        "create": lambda: rig.create(obj),
        "update": lambda: rig.update(obj),
        "patch": lambda: rig.patch("a", merging({})),
        "delete": lambda: rig.delete("a"),
        "collection": lambda: rig.store.delete_collection(USER, NAMESPACE, a_query(), DeleteOptions()),
        "get": lambda: rig.store.get(NAMESPACE, "a"),
        "list": lambda: rig.store.list(NAMESPACE, a_query()),
        "current": rig.store.current_version,
    }

    with pytest.raises(StatusError) as caught:
        await calls[verb]()

    assert caught.value.code == 503
    assert isinstance(caught.value.__cause__, Unavailable)


async def test_storage_that_fails_during_a_deletecollection_is_reported() -> None:
    rig = Rig()
    await rig.create(a_quota(name="a", namespace=NAMESPACE))
    rig.validating.append(lambda _attributes: setattr(rig.backend, "down", True))

    with pytest.raises(StatusError) as caught:
        await rig.store.delete_collection(USER, NAMESPACE, a_query(), DeleteOptions())

    assert caught.value.code == 503
    assert '"a"' in caught.value.message


async def test_a_lock_is_released_after_an_error() -> None:
    rig = Rig()
    await rig.backend.go_down()

    with pytest.raises(StatusError):
        await rig.delete("a")

    assert rig.storage.transactor.try_lock([rig.key("a")], []) is not None


def test_an_unreadable_record_is_reported_without_its_name() -> None:
    error = UnreadableRecord("garden.sapcloud.io/quotas/secret/name is stored in format 2")

    for status in (read_error(error), write_error(error, QUOTA, "create", "a")):
        assert (status.code, status.retry_after_seconds) == (503, 1)
        assert status.message == UNREADABLE
        assert "secret" not in status.message
