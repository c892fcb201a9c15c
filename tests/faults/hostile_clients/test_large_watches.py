"""Watches of large objects take little of a server's memory, whether their clients read or not."""

import http.client
from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

from apis.meta.encoding.codec import decode_json
from tests.helpers.objects.builders import a_binding, a_profile, a_shoot
from tests.helpers.server.process import GROUP_PATH, ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.flood, pytest.mark.timeout(240)]

SHOOTS = "namespaces/large/shoots"
SHOOT_MB = 0.5
WATCHERS = 200
NAMES = [f"large-{number}" for number in range(12)]
"""Together more than the kernel buffers for a client."""


@pytest.fixture
def server(tmp_path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "data") as running:
        running.request("POST", "cloudprofiles", a_profile()).raise_for_status()
        binding = a_binding(namespace="large", quotas=())
        running.request("POST", "namespaces/large/crosssecretbindings", binding).raise_for_status()
        yield running


def create(server: ServerProcess, names: list[str]) -> None:
    for name in names:
        shoot = a_shoot(name=name, namespace="large")
        shoot["spec"]["preserved"] = "x" * int(SHOOT_MB * 1e6)
        shoot["metadata"]["labels"] = {"size": "large"}
        server.request("POST", SHOOTS, shoot).raise_for_status()


def resident_mb(server: ServerProcess) -> float:
    metrics = server.request("GET", "/metrics").text
    return float(metrics.partition("\nprocess_resident_memory_bytes ")[2].split()[0]) / 1e6


def watch(stack: ExitStack, server: ServerProcess, query: str = "") -> http.client.HTTPResponse:
    """Returns when the head has arrived. Nothing more is read until the caller does so."""
    connection = http.client.HTTPSConnection("127.0.0.1", server.port, context=server.ssl_context(), timeout=120)
    stack.enter_context(closing(connection)).request("GET", f"{GROUP_PATH}/{SHOOTS}?watch=1{query}")
    response = stack.enter_context(connection.getresponse())
    assert response.status == 200
    return response


def next_name(response: http.client.HTTPResponse) -> str:
    name: str = decode_json(response.readline()).value["object"]["metadata"]["name"]
    return name


def test_events_that_fill_connections_arrive_whole_and_in_order(server) -> None:
    with ExitStack() as stack:
        responses = [watch(stack, server) for _ in range(3)]
        create(server, NAMES)

        for response in responses:
            assert [next_name(response) for _ in NAMES] == NAMES


def test_a_large_event_leaves_no_buffer_of_its_size_with_each_watcher(server) -> None:
    create(server, NAMES[:1])
    before = resident_mb(server)
    with ExitStack() as stack:
        for _ in range(WATCHERS):
            assert next_name(watch(stack, server)) == NAMES[0]

        assert resident_mb(server) - before < WATCHERS * SHOOT_MB * 0.7


@pytest.mark.parametrize("source", ["state", "events", "past"])
def test_clients_that_do_not_read_share_large_lines_and_others_are_served(server, source) -> None:
    """Each has its own selector. In the past, the shoots shrink and leave the selection."""
    query = ""
    if source != "events":
        create(server, NAMES)
    if source == "past":
        query = f"&resourceVersion={shrink(server)}"
    before = resident_mb(server)
    with ExitStack() as stack:
        for number in range(WATCHERS):
            watch(stack, server, f"{query}&labelSelector=size=large,n!={number}")
        reader = watch(stack, server, f"{query}&labelSelector=size=large")
        if source == "events":
            create(server, NAMES)

        assert {next_name(reader) for _ in NAMES} == set(NAMES)
        assert resident_mb(server) - before < WATCHERS * SHOOT_MB * 1.2


def shrink(server: ServerProcess) -> str:
    """Returns the version before."""
    version: str = server.request("GET", SHOOTS).json()["metadata"]["resourceVersion"]
    patch = {"metadata": {"labels": None}, "spec": {"preserved": None}}
    headers = {"Content-Type": "application/merge-patch+json"}
    for name in NAMES:
        server.request("PATCH", f"{SHOOTS}/{name}", patch, headers=headers).raise_for_status()
    return version
