"""Aggregated discovery, and the legacy documents for clients that do not request it."""

import pytest

from apis.garden.v1beta1.register import API_GROUP, BY_PLURAL
from apis.meta.encoding import codec
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.documents import aggregated_discovery, discovery
from tests.helpers.in_process.exchanges import body, get

V2 = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
BETA = "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList"
NO_PEER = f"{V2};profile=nopeer"
TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"

PAGES = aggregated_discovery.wrap(discovery.pages(API_GROUP, ()), API_GROUP)


async def groups(accept: str = V2) -> list[Object]:
    found = codec.decode_json(body(await get(PAGES, "/apis", {"Accept": accept}))).value
    assert found["kind"] == "APIGroupDiscoveryList"
    items: list[Object] = found["items"]
    return items


async def resources() -> dict[str, Object]:
    (version,) = (await groups())[0]["versions"]
    return {resource["resource"]: resource for resource in version["resources"]}


async def test_the_group_has_its_version_and_is_fresh() -> None:
    (group,) = await groups()

    assert group["metadata"]["name"] == "garden.sapcloud.io"
    assert [(version["version"], version["freshness"]) for version in group["versions"]] == [("v1beta1", "Current")]


async def test_every_kind_is_listed_as_in_plain_discovery() -> None:
    plain = codec.decode_json(body(await get(PAGES, "/apis/garden.sapcloud.io/v1beta1"))).value
    found = await resources()

    for one in plain["resources"]:
        name, _, subresource = one["name"].partition("/")
        listed = found[name]
        if subresource:
            by_name = {subresource["subresource"]: subresource for subresource in listed["subresources"]}
            listed = by_name[subresource]
        else:
            assert listed["scope"] == ("Namespaced" if one["namespaced"] else "Cluster")
            assert listed["singularResource"] == one["singularName"]
            assert listed.get("shortNames", []) == one.get("shortNames", [])
        assert (listed["verbs"], listed["responseKind"]["kind"]) == (one["verbs"], one["kind"])
    assert set(found) == set(BY_PLURAL)


@pytest.mark.parametrize(
    ("accept", "content_type"),
    [
        (V2, V2),
        (f"{V2},{BETA},application/json", V2),
        (f"{BETA},{V2}", V2),
        (f"{NO_PEER},application/json", V2),
        (f"application/vnd.kubernetes.protobuf;as=APIGroupDiscoveryList;g=x;v=v2,{V2}", V2),
        (f"{TABLE},{V2}", V2),
    ],
)
async def test_the_first_supported_version_is_served(accept, content_type) -> None:
    response = await get(PAGES, "/apis", {"Accept": accept})

    assert response.headers["Content-Type"] == content_type


@pytest.mark.parametrize(
    "accept", ["", "application/json", "*/*", f"application/json,{V2}", f"{V2};q=0,*/*", f"{BETA},application/json"]
)
async def test_clients_that_prefer_plain_json_get_the_legacy_document(accept) -> None:
    response = await get(PAGES, "/apis", {"Accept": accept})

    assert codec.decode_json(body(response)).value["kind"] == "APIGroupList"


async def test_an_unknown_version_falls_back_to_the_legacy_document() -> None:
    accept = V2.replace("v=v2", "v=v3")

    response = await get(PAGES, "/apis", {"Accept": f"{accept},application/json"})

    assert codec.decode_json(body(response)).value["kind"] == "APIGroupList"


async def test_the_core_group_has_a_version_without_resources() -> None:
    response = await get(PAGES, "/api", {"Accept": V2})

    (group,) = codec.decode_json(body(response)).value["items"]
    assert group["metadata"]["name"] == ""
    assert group["versions"] == [{"version": "v1", "resources": [], "freshness": "Current"}]


async def test_an_unchanged_document_is_a_304_for_the_aggregator() -> None:
    etag = (await get(PAGES, "/apis", {"Accept": V2})).headers["ETag"]
    response = await get(PAGES, "/apis", {"Accept": V2, "If-None-Match": etag})

    assert (response.status, response.headers["Cache-Control"]) == (304, "public")
