"""Creates objects with many concurrent clients, and checks their responses."""

import asyncio
from collections.abc import Callable, Iterable, Sequence

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot

CLIENTS = 50
CREATES = 1000
LIMIT = 700


async def burst(
    apis: Sequence[Api],
    objects: Iterable[Object],
    clients: int = CLIENTS,
    *,
    answered: Callable[[int], None] = lambda _count: None,
) -> dict[str, Answer | Exception]:
    """Creates `objects` concurrently.

    The clients are spread over `apis`, and each sends one request at a time.

    Returns the responses keyed by object name. If a request got no response because the server died, its
    entry is the exception. After each response, `answered` is called with the number of responses so far.
    """
    waiting = iter(list(objects))
    answers: dict[str, Answer | Exception] = {}

    async def client(api: Api) -> None:
        for obj in waiting:
            name = obj["metadata"]["name"]
            try:
                answers[name] = await api.create(obj)
            except (OSError, ValueError, TimeoutError, *api.CLIENT_ERRORS) as error:
                answers[name] = error
            answered(len(answers))

    async with asyncio.TaskGroup() as group:
        for number in range(clients):
            group.create_task(client(apis[number % len(apis)]))
    return answers


def split(answers: dict[str, Answer | Exception]) -> tuple[set[str], set[str], set[str]]:
    """Splits the object names into three sets: created (201), refused by a quota (403), and outcome unknown."""
    created: set[str] = set()
    refused: set[str] = set()
    unknown: set[str] = set()
    for name, answer in answers.items():
        status = answer.status if isinstance(answer, Answer) else 0
        {201: created, 403: refused}.get(status, unknown).add(name)
    return created, refused, unknown


def shoots() -> list[Object]:
    return [a_shoot(name=f"burst-{n}", binding="burst") for n in range(CREATES)]


async def have_quota(api: Api) -> None:
    await api.have(
        a_profile(), a_quota(name="burst", metrics={"shoots": str(LIMIT)}), a_binding(name="burst", quotas=["burst"])
    )


async def assert_kept(api: Api, answers: dict[str, Answer | Exception]) -> set[str]:
    """Asserts that the stored objects match the responses, and returns the names of the stored objects.

    An object whose request got no response may or may not exist.
    """
    created, refused, _ = split(answers)
    stored = {shoot["metadata"]["name"] for shoot in await api.items("Shoot")}
    assert created <= stored
    assert not refused & stored
    assert len(stored) <= LIMIT
    assert await api.used("garden-trial", "burst") == {"shoots": str(len(stored))}
    return stored
