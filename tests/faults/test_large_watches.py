"""Watches of large objects take little of a server's memory, whether their clients read or not."""

import http.client
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from apis.meta.encoding.codec import decode_json, encode
from hack.bench import fixtures
from hack.bench.http_client import Address, Connection, head
from hack.bench.installation import Installation, installation
from hack.bench.processes import resident_mb

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(240)]

SHOOTS = f"namespaces/{fixtures.NAMESPACE}/shoots"
SHOOT_MB = 0.5
WATCHERS = 200
NAMES = [f"large-{number}" for number in range(12)]
"""Together more than the kernel buffers for a client."""


@pytest.fixture
def made() -> Iterator[Installation]:
    with installation() as running:
        running.prepare()
        yield running


def create(made: Installation, names: list[str]) -> None:
    with Connection(Address.of(made.server)) as connection:
        for name in names:
            shoot = fixtures.shoot(name)
            shoot["spec"]["preserved"] = "x" * int(SHOOT_MB * 1e6)
            shoot["metadata"]["labels"] = {"size": "large"}
            connection.post(SHOOTS, encode(shoot)).expect(201)


def watch(stack: ExitStack, made: Installation, query: str = "") -> http.client.HTTPResponse:
    """Returns when the head has arrived. Nothing more is read until the caller does so."""
    socket = stack.enter_context(Address.of(made.server).connect())
    socket.settimeout(120)
    socket.sendall(head("GET", f"{SHOOTS}?watch=1{query}"))
    response = stack.enter_context(http.client.HTTPResponse(socket))
    response.begin()
    assert response.status == 200
    return response


def next_name(response: http.client.HTTPResponse) -> str:
    name: str = decode_json(response.readline()).value["object"]["metadata"]["name"]
    return name


def test_a_broadcast_that_fills_connections_arrives_whole_and_in_order(made) -> None:
    with ExitStack() as stack:
        responses = [watch(stack, made) for _ in range(3)]
        create(made, NAMES)

        for response in responses:
            assert [next_name(response) for _ in NAMES] == NAMES


def test_a_large_event_leaves_no_buffer_of_its_size_with_each_watcher(made) -> None:
    create(made, NAMES[:1])
    before = resident_mb(made.server.pid)
    with ExitStack() as stack:
        for _ in range(WATCHERS):
            assert next_name(watch(stack, made)) == NAMES[0]

        assert resident_mb(made.server.pid) - before < WATCHERS * SHOOT_MB * 0.7


@pytest.mark.parametrize("source", ["state", "broadcast", "past"])
def test_clients_that_do_not_read_share_large_lines_and_others_are_served(made, source) -> None:
    """Each has its own selector, and so its own broadcaster. In the past, the shoots shrink and leave the selection."""
    query = ""
    if source != "broadcast":
        create(made, NAMES)
    if source == "past":
        query = f"&resourceVersion={shrink(made)}"
    before = resident_mb(made.server.pid)
    with ExitStack() as stack:
        for number in range(WATCHERS):
            watch(stack, made, f"{query}&labelSelector=size=large,n!={number}")
        reader = watch(stack, made, f"{query}&labelSelector=size=large")
        if source == "broadcast":
            create(made, NAMES)

        assert {next_name(reader) for _ in NAMES} == set(NAMES)
        assert resident_mb(made.server.pid) - before < WATCHERS * SHOOT_MB * 1.2


def shrink(made: Installation) -> str:
    """Returns the version before."""
    version: str = made.server.request("GET", SHOOTS).json()["metadata"]["resourceVersion"]
    patch = encode({"metadata": {"labels": None}, "spec": {"preserved": None}})
    with Connection(Address.of(made.server)) as connection:
        for name in NAMES:
            connection.patch(f"{SHOOTS}/{name}", patch).expect(200)
    return version
