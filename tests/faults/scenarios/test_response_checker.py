"""The checker of the fault scenarios finds wrong responses."""

import pytest

from tests.faults.response_checker import LABEL, ResponseChecker
from tests.helpers.clients.api import Answer, Object
from tests.helpers.objects.builders import a_shoot, a_worker


def stored(name: str, *, size: int = 1, token: str = "t") -> Object:
    shoot = a_shoot(name=name, workers=[a_worker(maximum=size)])
    shoot["metadata"]["labels"] = {LABEL: token}
    return shoot


def answer(status: int) -> Answer:
    return Answer(status, {"details": {"retryAfterSeconds": 1}})


@pytest.mark.parametrize(
    ("told", "exists", "right"),
    [
        (answer(201), True, True),
        (answer(201), False, False),
        (answer(403), False, True),
        (answer(403), True, False),
        (answer(503), True, False),
        (answer(504), True, True),
        (answer(504), False, True),
        (ConnectionError(), True, True),
        (ConnectionError(), False, True),
        (answer(409), False, False),
        (answer(500), False, False),
    ],
)
def test_the_response_to_a_create_must_match_what_is_stored(
    told: Answer | Exception, exists: bool, right: bool
) -> None:
    checker = ResponseChecker()
    checker.created("one", "t", 1, told)

    assert (checker.reconcile([stored("one")] if exists else []) == []) is right


@pytest.mark.parametrize(
    ("told", "size", "right"),
    [
        (answer(200), 3, True),
        (answer(200), 1, False),
        (answer(403), 1, True),
        (answer(403), 3, False),
        (answer(504), 1, True),
        (answer(504), 3, True),
        (answer(504), None, False),
    ],
)
def test_the_response_to_an_update_must_match_what_is_stored(told: Answer, size: int | None, right: bool) -> None:
    checker = ResponseChecker()
    checker.created("one", "t", 1, answer(201))
    checker.resized("one", 3, told)

    found = [stored("one", size=size)] if size is not None else []
    assert (checker.reconcile(found) == []) is right


def test_deleted_and_unknown_objects_must_not_exist() -> None:
    checker = ResponseChecker()
    checker.created("one", "t", 1, answer(201))
    checker.deleted("one", answer(200))

    assert checker.reconcile([]) == []
    assert checker.reconcile([stored("one")])
    assert checker.reconcile([stored("other")])


def test_an_object_must_be_from_the_request_that_succeeded() -> None:
    checker = ResponseChecker()
    checker.created("one", "t", 1, answer(201))

    assert checker.reconcile([stored("one", token="another")])
