"""Checks a StatusError by its data, for tests that call the server's code without HTTP."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import pytest

from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, Shortage, shortages_of
from apis.meta.errors import StatusError
from apis.meta.types.quantity import text_of
from apis.meta.values import Object
from tests.helpers.facts import mentions


@contextmanager
def raises_status(
    code: int, *facts: object, causes: Sequence[tuple[str, str]] | None = None
) -> Iterator[pytest.ExceptionInfo[StatusError]]:
    """Expects a StatusError that has the status code, and whose message mentions the facts.

    If `causes` is given, the error must have exactly these causes. Each one is a field and a reason, as in
    `Answer.causes`.
    """
    with pytest.raises(StatusError) as caught:
        yield caught
    error = caught.value
    assert error.code == code, f"{error.code}: {error}"
    if causes is not None:
        found = [(cause.get("field", ""), cause.get("reason")) for cause in _causes(error)]
        assert found == list(causes), f"{found}: {error}"
    if facts:
        assert mentions(error.message, *facts), f"{facts}: {error}"


def shortages(error: StatusError) -> list[Shortage]:
    """Returns the limits and budgets that refused the request, with their amounts."""
    return shortages_of(_causes(error))


def exceeded_limits(error: StatusError) -> dict[str, tuple[str, ...]]:
    """Returns the requested amount, the usage and the limit for each limit that refused the request.

    The keys have the form `namespace/name[metric]`.
    """
    return {
        limit.field: tuple(text_of(nanos, limit.format) for nanos in (limit.requested, limit.used, limit.limited))
        for limit in shortages(error)
        if isinstance(limit, ExceededLimit)
    }


def _causes(error: StatusError) -> list[Object]:
    return list((error.details or {}).get("causes", ()))
