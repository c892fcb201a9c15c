"""Lists and tables in responses, and the compression of large responses."""

import pytest

from apis.meta.encoding import codec
from tests.helpers.clients.raw_http import create
from tests.helpers.in_process.http_server import GROUP_PATH, QUOTAS, HttpServer
from tests.helpers.objects.builders import a_quota

TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"
PARTIAL_LIST = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"


async def test_a_list_is_the_stored_bytes_joined(server) -> None:
    await create(server, "a")
    await create(server, "b")

    answer = await server.session.get(f"{GROUP_PATH}/quotas", params={"limit": "1"})
    found = await answer.json()

    assert [found["kind"], [item["metadata"]["name"] for item in found["items"]]] == ["QuotaList", ["a"]]
    assert found["metadata"].pop("continue")
    assert found["metadata"] == {
        "remainingItemCount": 1,
        "resourceVersion": str(await server.quotas.store.current_version()),
    }


async def test_a_long_list_arrives_whole(server) -> None:
    for number in range(3000):
        quota = a_quota(name=f"q{number:04d}", namespace="ns")
        quota["metadata"]["annotations"] = {"filler": "x" * 300}
        await server.quotas.storage.put(quota)

    found = await (await server.session.get(QUOTAS)).json()

    assert [item["metadata"]["name"] for item in found["items"]] == [f"q{n:04d}" for n in range(3000)]


async def store_many(server: HttpServer, count: int) -> list[str]:
    names = [f"q{number:04d}" for number in range(count)]
    for name in names:
        quota = a_quota(name=name, namespace="ns")
        quota["metadata"]["annotations"] = {"filler": "x" * 300}
        await server.quotas.storage.put(quota)
    return names


@pytest.mark.slow
@pytest.mark.parametrize(
    ("accept", "items", "encoding"),
    [
        ("application/json", "items", "identity"),
        ("application/json", "items", "gzip"),
        (PARTIAL_LIST, "items", "gzip"),
        (TABLE, "rows", "gzip"),
        ("application/yaml", "items", "gzip"),
        (TABLE.replace("json", "yaml"), "rows", "identity"),
    ],
)
@pytest.mark.parametrize("count", [300, 1000])
async def test_a_large_response_arrives_whole_and_compressed_on_request(server, accept, items, encoding, count) -> None:
    names = await store_many(server, count)

    answer = await server.session.get(QUOTAS, headers={"Accept": accept, "Accept-Encoding": encoding})

    found = codec.decode_yaml(await answer.read()).value[items]
    shown = [item.get("object", item)["metadata"]["name"] for item in found]
    assert shown == names
    assert answer.headers.get("Content-Encoding", "identity") == encoding
    assert answer.headers["Vary"] == "Accept-Encoding"


async def test_a_small_answer_is_never_compressed(server) -> None:
    await store_many(server, 100)

    answer = await server.session.get(QUOTAS, headers={"Accept-Encoding": "gzip"})

    assert await answer.read()
    assert "Content-Encoding" not in answer.headers
    assert "Vary" not in answer.headers


@pytest.mark.parametrize("count", [0, 300, 1000])
async def test_head_of_a_large_answer_has_no_body(server, count) -> None:
    await store_many(server, count)

    answer = await server.session.head(QUOTAS, headers={"Accept-Encoding": "identity"})
    same = await server.session.get(QUOTAS, headers={"Accept-Encoding": "identity"})

    assert await answer.read() == b""
    assert answer.content_length in (None, len(await same.read()))


async def test_an_empty_list_has_its_items(server) -> None:
    found = await (await server.session.get(QUOTAS)).json()

    assert (found["items"], found["metadata"]["continue"]) == ([], "")


async def test_a_table_has_columns_and_a_row_for_each_object(server) -> None:
    await create(server)

    answer = await server.session.get(QUOTAS, headers={"Accept": f"{TABLE},application/json"})
    found = await answer.json()

    assert found["kind"] == "Table"
    cells = dict(zip([c["name"] for c in found["columnDefinitions"]], found["rows"][0]["cells"], strict=True))
    assert (cells["Name"], cells["Scope"], cells["Age"]) == ("a", "secret", "60s")
    assert found["rows"][0]["object"]["kind"] == "PartialObjectMetadata"


@pytest.mark.parametrize(
    ("include", "kind"), [("Object", "Quota"), ("Metadata", "PartialObjectMetadata"), ("None", None)]
)
async def test_include_object_decides_what_a_table_row_contains(server, include, kind) -> None:
    await create(server)

    answer = await server.session.get(f"{QUOTAS}/a", params={"includeObject": include}, headers={"Accept": TABLE})

    brought = (await answer.json())["rows"][0]["object"]
    assert (brought and brought["kind"]) == kind


async def test_partial_metadata_of_a_list_is_refused_in_favour_of_the_list_kind(server) -> None:
    accept = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"

    answer = await server.session.get(QUOTAS, headers={"Accept": accept})

    assert answer.status == 406
