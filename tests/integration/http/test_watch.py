"""Watches over a real connection."""

import asyncio
import threading
import weakref
from unittest.mock import AsyncMock

import aiohttp
import pytest

from apis.garden.storage_keys import object_key
from apis.meta.encoding import codec
from apis.meta.storage.transaction import Delete
from storage.cache.subscription import CacheSubscription
from tests.helpers.in_process.http_server import QUOTAS, HttpServer, http_server, lines_of
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import until


async def store(server: HttpServer, name: str, **labels: str) -> None:
    quota = a_quota(name=name, namespace="ns")
    quota["metadata"]["labels"] = labels
    await server.quotas.storage.put(quota)


async def events(answer, number: int) -> list[tuple[str, str]]:
    lines = [codec.decode_json(line).value for line in await lines_of(answer, number)]
    return [(line["type"], line["object"]["metadata"].get("name", "")) for line in lines]


async def open_watch(server: HttpServer, **query: str) -> aiohttp.ClientResponse:
    return await server.session.get(QUOTAS, params={"watch": "1", **query})


async def test_headers_come_before_any_event(server) -> None:
    async with asyncio.timeout(5):
        answer = await open_watch(server, resourceVersion="1999")

    assert (answer.status, answer.content_type) == (200, "application/json")
    answer.close()


async def test_events_come_as_they_happen(server) -> None:
    answer = await open_watch(server, resourceVersion="1999")
    await store(server, "a")
    await store(server, "a", x="y")
    await server.quotas.storage.write(Delete(object_key("quotas", "ns", "a")))

    assert await events(answer, 3) == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a")]
    answer.close()


@pytest.mark.parametrize("is_live", [True, False], ids=["live", "resumed"])
async def test_a_watch_can_ask_for_changes_of_the_spec_only(server, is_live) -> None:
    query = {"resourceVersion": "1999", "specChangesOnly": "true", "labelSelector": "team=a"}
    live = await open_watch(server, **query)
    for generation, labels in [
        (1, {"team": "a"}),
        (1, {"team": "a", "unseen": "yes"}),
        (2, {"team": "a"}),
        (2, {"team": "b"}),
        (2, {"team": "a"}),
    ]:
        quota = a_quota(name="a", namespace="ns")
        quota["metadata"] |= {"generation": generation, "labels": labels}
        await server.quotas.storage.put(quota)
    await server.quotas.storage.write(Delete(object_key("quotas", "ns", "a")))
    answer = live if is_live else await open_watch(server, **query)

    kinds = [kind for kind, _ in await events(answer, 5)]

    assert kinds == ["ADDED", "MODIFIED", "DELETED", "ADDED", "DELETED"]
    live.close()
    answer.close()


async def test_a_watch_does_not_keep_its_initial_state(server, monkeypatch) -> None:
    pages = []
    read = server.quotas.store.list

    async def remembering(*arguments) -> object:
        page = await read(*arguments)
        pages.append(weakref.ref(page))
        return page

    monkeypatch.setattr(server.quotas.store, "list", remembering)
    await store(server, "a")
    answer = await open_watch(server)
    assert await events(answer, 1) == [("ADDED", "a")]
    await store(server, "b")
    assert await events(answer, 1) == [("ADDED", "b")]

    assert [page() for page in pages] == [None]
    answer.close()


@pytest.mark.parametrize("query", [{}, {"resourceVersion": "0"}, {"resourceVersion": ""}])
async def test_without_a_version_the_state_comes_first(server, query) -> None:
    await store(server, "a")
    answer = await open_watch(server, **query)
    first = await events(answer, 1)
    await store(server, "b")

    assert first + await events(answer, 1) == [("ADDED", "a"), ("ADDED", "b")]
    answer.close()


async def test_a_change_that_leaves_or_enters_a_selector_is_a_deletion_or_an_addition(server) -> None:
    await store(server, "a", on="1")
    answer = await open_watch(server, resourceVersion="2999", labelSelector="on=1")
    await store(server, "a", on="0")
    await store(server, "a", on="1")
    await store(server, "a", on="1", more="1")
    await store(server, "other")

    assert await events(answer, 3) == [("DELETED", "a"), ("ADDED", "a"), ("MODIFIED", "a")]
    answer.close()


async def test_initial_events_end_with_the_bookmark_that_says_so(server) -> None:
    await store(server, "a")
    answer = await open_watch(
        server, sendInitialEvents="true", resourceVersionMatch="NotOlderThan", allowWatchBookmarks="true"
    )

    lines = [codec.decode_json(line).value for line in await lines_of(answer, 2)]

    assert [line["type"] for line in lines] == ["ADDED", "BOOKMARK"]
    assert lines[1]["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
    answer.close()


async def test_initial_events_can_be_declined(server) -> None:
    await store(server, "a")
    answer = await open_watch(server, sendInitialEvents="false", resourceVersionMatch="NotOlderThan")
    await store(server, "b")

    assert await events(answer, 1) == [("ADDED", "b")]
    answer.close()


async def test_bookmarks_are_sent_regularly_if_the_client_allows_them(certificates) -> None:
    async with http_server(certificates, bookmark_seconds=0.02) as server:
        answer = await open_watch(server, resourceVersion="1999", allowWatchBookmarks="true")

        assert await events(answer, 2) == [("BOOKMARK", ""), ("BOOKMARK", "")]
        answer.close()


async def test_a_watch_ends_when_its_time_is_up_with_a_last_bookmark(server) -> None:
    answer = await open_watch(server, resourceVersion="1999", timeoutSeconds="1", allowWatchBookmarks="true")

    assert await events(answer, 1) == [("BOOKMARK", "")]
    assert await answer.content.read() == b""


@pytest.mark.parametrize("is_stopping", [False, True])
async def test_without_etcd_a_watch_ends_cleanly_but_without_a_bookmark(server, is_stopping: bool) -> None:
    await server.quotas.storage.backend.go_down()
    answer = await open_watch(server, resourceVersion="1999", timeoutSeconds="1", allowWatchBookmarks="true")
    if is_stopping:
        server.watches.end()

    assert (answer.status, await answer.content.read()) == (200, b"")


async def test_the_end_of_the_server_ends_watches_cleanly(server) -> None:
    answer = await open_watch(server, resourceVersion="1999", allowWatchBookmarks="true")
    await store(server, "a")
    assert await events(answer, 1) == [("ADDED", "a")]

    server.watches.end()

    last = codec.decode_json((await lines_of(answer, 1))[0]).value
    assert last["object"]["metadata"]["resourceVersion"] == "2999"
    assert await answer.content.read() == b""


async def test_a_client_that_leaves_frees_its_watch(server) -> None:
    answer = await open_watch(server, resourceVersion="1999")
    assert server.watches.open == 1

    answer.close()

    await until(lambda: not server.watches.open)


async def test_an_expired_version_is_reported_in_the_stream(server) -> None:
    for name in "ab":
        await store(server, name)
    server.quotas.backend.compact(3)
    reflector = server.quotas.storage.stack.reflector
    reflector.force_relist()
    await until(lambda: reflector.loads == 2)

    answer = await open_watch(server, resourceVersion="1999")
    line = codec.decode_json(await answer.content.read()).value

    assert (answer.status, line["type"], line["object"]["code"]) == (200, "ERROR", 410)


async def test_other_errors_that_prevent_a_watch_are_a_status(server) -> None:
    answer = await open_watch(server, resourceVersion="9999")

    assert (answer.status, (await answer.json())["reason"]) == (504, "Timeout")


async def test_an_error_after_the_first_byte_is_the_last_event(server) -> None:
    answer = await open_watch(server, resourceVersion="1999")
    server.quotas.storage.stack.fanout.expire_all()

    line = codec.decode_json(await answer.content.read()).value

    assert (line["type"], line["object"]["code"]) == ("ERROR", 410)


async def test_a_watch_that_can_go_on_elsewhere_just_ends(server) -> None:
    answer = await open_watch(server, resourceVersion="1999")
    await store(server, "a")
    assert await events(answer, 1) == [("ADDED", "a")]
    server.quotas.storage.stack.fanout.stop()

    assert await answer.content.read() == b""


async def test_a_watch_as_table_names_its_columns_once(server) -> None:
    answer = await server.session.get(
        QUOTAS,
        params={"watch": "1", "resourceVersion": "1999"},
        headers={"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"},
    )
    await store(server, "a")
    await store(server, "b")

    tables = [codec.decode_json(line).value["object"] for line in await lines_of(answer, 2)]

    assert [table["rows"][0]["cells"][0] for table in tables] == ["a", "b"]
    assert [bool(table["columnDefinitions"]) for table in tables] == [True, False]
    answer.close()


async def test_a_fault_in_the_middle_of_a_watch_is_its_last_event(server, monkeypatch) -> None:
    monkeypatch.setattr(CacheSubscription, "next", AsyncMock(side_effect=ZeroDivisionError("secret")))
    answer = await open_watch(server, resourceVersion="1999")

    text = await answer.content.read()

    line = codec.decode_json(text).value
    assert (line["type"], line["object"]["code"]) == ("ERROR", 500)
    assert b"secret" not in text


def heavy_threads() -> set[threading.Thread]:
    """The threads themselves: a new one may get the ident of one that has ended."""
    return {thread for thread in threading.enumerate() if thread.name.startswith("offload")}


@pytest.mark.parametrize("shape", ["Table", "PartialObjectMetadata"])
async def test_large_objects_are_shaped_in_threads_as_state_and_as_events(server, shape) -> None:
    before = heavy_threads()
    await store(server, "a", text="x" * 300_000)
    accept = f"application/json;as={shape};v=v1;g=meta.k8s.io"
    answer = await server.session.get(QUOTAS, params={"watch": "1"}, headers={"Accept": accept})
    (state,) = await lines_of(answer, 1)
    after_state = heavy_threads()
    await store(server, "b", text="x" * 300_000)
    (event,) = await lines_of(answer, 1)
    answer.close()

    for line, name in ((state, "a"), (event, "b")):
        obj = codec.decode_json(line).value["object"]
        shown = obj["rows"][0]["object"] if shape == "Table" else obj
        assert shown["metadata"]["name"] == name
    assert after_state - before
