"""The class of the error for each response."""

import pytest

from quotaapi.kube import errors
from quotaapi.kube.kube_api import KubeResponse


@pytest.mark.parametrize(
    ("status", "body", "kind"),
    [
        (400, None, errors.Refused),
        (401, {}, errors.Unauthorized),
        (403, {}, errors.Forbidden),
        (404, {"details": {"name": "a"}}, errors.NotFound),
        (404, {"details": {}}, errors.NotServed),
        (409, {"reason": "Conflict"}, errors.Conflict),
        (409, {"reason": "AlreadyExists"}, errors.AlreadyExists),
        (422, [], errors.Invalid),
        (429, {}, errors.TooManyRequests),
        (503, {}, errors.KubeUnavailable),
    ],
)
def test_each_status_has_its_class(status: int, body: object, kind: type) -> None:
    error = errors.error_of(KubeResponse(status, body))

    assert (type(error), error.status, error.response_lost) == (kind, status, False)


@pytest.mark.parametrize(
    "response",
    [
        KubeResponse(409, {"reason": "AlreadyExists"}, repeated=True),
        KubeResponse(504, {}),
        KubeResponse(503, {"message": "error trying to reach service: EOF"}),
    ],
)
def test_a_write_that_may_be_stored_is_told_from_a_refusal(response: KubeResponse) -> None:
    assert errors.error_of(response).response_lost
