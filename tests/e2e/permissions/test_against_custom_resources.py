"""A role allows no more on our kinds than on a custom resource of the same kube-apiserver.

Each user sends the same requests to a custom resource and to one of our kinds. Ours gets them both through
kube-apiserver and on the server's own port, where kube-apiserver doesn't check them first.
"""

import ssl
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from itertools import product
from uuid import uuid4

import aiohttp
import pytest

from apis.group import GROUP
from apis.meta.encoding.codec import decode_json
from apis.meta.resource import ALL_VERBS
from apis.meta.user import EXEMPTING_RESOURCE, EXEMPTING_VERB
from tests.helpers.clients.api import PLURALS, Api
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import RBAC
from tests.helpers.objects.builders import a_profile, a_shoot
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

LABEL = "compared"
"""The label of this test's objects and roles. Every request selects it, which protects the objects of other tests."""

CREATED_COLLECTIONS = (
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
    f"/apis/{RBAC}/v1/clusterrolebindings",
    f"/apis/{RBAC}/v1/clusterroles",
)
MERGE_PATCH = {"Content-Type": "application/merge-patch+json"}
METHODS = ("GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH", "APPLY", "DELETE")
PAIRS = (("get", "patch"), ("create", "patch"), ("create", "update"))

Effects = frozenset[str]
"""What a request did, such as `succeeds`, `shows mine` or `changes the spec of other`."""


@dataclass(frozen=True)
class Role:
    """If `is_named` is set, the role only covers the objects `mine` and `missing`, but not `other`."""

    verbs: tuple[str, ...]
    is_named: bool = False
    subresources: tuple[str, ...] = ("", "/status")


ROLES = (
    *(Role((verb,), is_named) for verb, is_named in product(ALL_VERBS, (False, True))),
    *(Role(verbs, is_named) for verbs, is_named in product(PAIRS, (False, True))),
    *(Role(("get", "patch"), subresources=(subresource,)) for subresource in ("", "/status")),
)


@dataclass(frozen=True)
class Request:
    """`target` is the path below the collection. The method APPLY stands for a server-side apply."""

    method: str
    target: str = ""
    query: str = ""
    prefix: str = ""

    @property
    def is_watch(self) -> bool:
        return self.method == "GET" and (bool(self.prefix) or "watch=true" in self.query)


SELECTS_MINE = "fieldSelector=metadata.name=mine"
REQUESTS = (
    *(
        Request(method, target, query, prefix)
        for method, prefix in product(METHODS, ("", "/watch"))
        for target, query in (("", ""), ("", SELECTS_MINE), ("/mine", ""), ("/other", ""), ("/mine/status", ""))
    ),
    *(Request(method, target) for method, target in product(("PUT", "APPLY"), ("/missing", "/missing/status"))),
    Request("APPLY", "/missing", "dryRun=All"),
    Request("APPLY", "/missing", prefix="/watch"),
    Request("GET", query="watch=true"),
    Request("GET", query=f"watch=true&{SELECTS_MINE}"),
    Request("GET", "/mine", "fieldSelector=metadata.name=other", "/watch"),
    Request("GET", "/mine", "fieldSelector=metadata.name!=mine", "/watch"),
)


class Objects:
    """The objects `mine` and `other` of one kind, as the administrator sees them."""

    def __init__(self, admin: Api, template: Object, plural: str, changes: Object) -> None:
        self._admin = admin
        self._template = template
        self._plural = plural
        self._changes = changes
        self._original: Mapping[str, Object] = {}

    def path(self, target: str = "", prefix: str = "") -> str:
        namespace = self._template["metadata"].get("namespace")
        scope = f"/namespaces/{namespace}" if namespace else ""
        return f"/apis/{self._template['apiVersion']}{prefix}{scope}/{self._plural}{target}"

    def changed(self, request: Request) -> Object:
        """Returns a request body that differs from the stored objects in its labels, and in the fields of `changes`."""
        name = request.target.split("/")[1] if request.target else "missing"
        metadata = self._template["metadata"] | {"name": name, "labels": {LABEL: "yes", "changed": "yes"}}
        if request.method == "PUT" and name in self._original:
            metadata["resourceVersion"] = self._original[name]["metadata"]["resourceVersion"]
        return self._template | self._changes | {"metadata": metadata}

    async def remove(self) -> None:
        assert (await self._admin.request("DELETE", self.path(), params={"labelSelector": LABEL})).status == 200
        await until(self._is_empty)

    async def create(self) -> None:
        for name in ("mine", "other"):
            metadata = self._template["metadata"] | {"name": name, "labels": {LABEL: "yes"}}
            answer = await self._admin.request("POST", self.path(), self._template | {"metadata": metadata})
            assert answer.status == 201, answer
        self._original = await self._stored()

    async def mark(self) -> str:
        """Gives both objects a new annotation, so that every open watch gets an event. Returns its value."""
        mark = uuid4().hex
        for name in self._original:
            patch = {"metadata": {"annotations": {"mark": mark}}}
            assert (await self._admin.request("PATCH", self.path(f"/{name}"), patch, headers=MERGE_PATCH)).status == 200
        return mark

    async def undo_changes(self) -> set[str]:
        """Restores the objects, and returns what had changed."""
        stored = await self._stored()
        changes = {f"creates {name}" for name in stored if name not in self._original}
        for name, before in self._original.items():
            after = stored.get(name)
            if after is None or "deletionTimestamp" in after["metadata"]:
                changes.add(f"deletes {name}")
                continue
            changes |= {
                f"changes the {field} of {name}" for field in self._changes if after.get(field) != before.get(field)
            }
            if after["metadata"]["labels"] != before["metadata"]["labels"]:
                changes.add(f"changes the labels of {name}")
        if changes:
            await self.remove()
            await self.create()
        else:
            self._original = stored
        return changes

    async def _stored(self) -> Mapping[str, Object]:
        answer = await self._admin.request("GET", self.path(), params={"labelSelector": LABEL})
        return {obj["metadata"]["name"]: obj for obj in answer.body["items"]}

    async def _is_empty(self) -> bool:
        return not await self._stored()


async def shown_by(response: aiohttp.ClientResponse, request: Request, objects: Objects) -> list[Object]:
    """Returns the objects in a successful response. A watch is read until its initial events have all arrived."""
    if request.is_watch:
        mark = await objects.mark()
        shown: list[Object] = []
        async for line in response.content:
            event = decode_json(line).value
            assert event["type"] != "ERROR", (request, event)
            shown.append(event["object"])
            if shown[-1]["metadata"].get("annotations", {}).get("mark") == mark:
                break
        return shown
    # kube-apiserver starts an endless watch for any method on a path with the prefix.
    if request.method == "HEAD" or request.prefix:
        return []
    body = await response.json()
    return [] if body["kind"] == "Status" else list(body.get("items", [body]))


async def effects_of(request: Request, session: aiohttp.ClientSession, objects: Objects) -> Effects:
    method = request.method
    url = f"{objects.path(request.target, request.prefix)}?labelSelector={LABEL}&{request.query}"
    if request.is_watch:
        # Otherwise, kube-apiserver first waits for its cache to reach etcd's revision. With an old etcd, that times
        # out if another kind was written last.
        url += "&resourceVersion=0"
    headers = MERGE_PATCH if method == "PATCH" else {}
    body = objects.changed(request) if method in ("POST", "PUT", "PATCH", "APPLY") else None
    if method == "APPLY":
        method = "PATCH"
        url += "&fieldManager=user&force=true"
        headers = {"Content-Type": "application/apply-patch+yaml"}
    async with session.request(method, url, json=body, headers=headers) as response:
        if not response.ok:
            assert response.status in (400, 403, 404, 405, 409), (request, response.status, await response.text())
            await response.read()
            return frozenset()
        shown = {f"shows {obj['metadata']['name']}" for obj in await shown_by(response, request, objects)}
    return frozenset({"succeeds", *shown, *await objects.undo_changes()})


async def try_everything(
    url: str, users: Mapping[Role, ssl.SSLContext], objects: Objects
) -> Mapping[tuple[Role, Request], Effects]:
    found = {}
    for role, tls in users.items():
        async with aiohttp.ClientSession(url, connector=aiohttp.TCPConnector(ssl=tls)) as session:
            for request in REQUESTS:
                found[role, request] = await effects_of(request, session, objects)
        assert not await objects.undo_changes(), f"a refused request of {role} has changed something"
    return found


def a_definition(group: str, scope: str, **version: object) -> Object:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"twins.{group}", "labels": {LABEL: "yes"}},
        "spec": {
            "group": group,
            "scope": scope,
            "names": {"plural": "twins", "kind": "Twin"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, **version}],
        },
    }


async def grant(admin: Api, user: str, role: Role, plural: str, twins_group: str) -> None:
    """Gives a user the same role for `plural` and for its twin, and waits until kube-apiserver knows it."""
    resources = [resource + subresource for resource, subresource in product((plural, "twins"), role.subresources)]
    names = ["mine", "missing"] if role.is_named else []
    rules = [
        {"apiGroups": [GROUP, twins_group], "resources": resources, "verbs": role.verbs, "resourceNames": names},
        # Otherwise, the tenant limits would refuse many of the requests.
        {"apiGroups": [GROUP], "resources": [EXEMPTING_RESOURCE], "verbs": [EXEMPTING_VERB]},
    ]
    metadata = {"name": user, "labels": {LABEL: "yes"}}
    binding = {"roleRef": {"kind": "ClusterRole", "name": user}, "subjects": [{"kind": "User", "name": user}]}
    for collection, fields in (("clusterroles", {"rules": rules}), ("clusterrolebindings", binding)):
        answer = await admin.request("POST", f"/apis/{RBAC}/v1/{collection}", {"metadata": metadata, **fields})
        assert answer.status == 201, answer

    async def is_known() -> bool:
        attributes = {"group": GROUP, "resource": EXEMPTING_RESOURCE, "verb": EXEMPTING_VERB}
        review = {"spec": {"user": user, "resourceAttributes": attributes}}
        answer = await admin.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
        return bool(answer.body["status"]["allowed"])

    await until(is_known)


def tls_of(cluster: RealCluster, user: str) -> ssl.SSLContext:
    """Returns a context with the user's certificate, which accepts the certificates of both servers."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    pair = cluster.users.client(user)
    tls.load_cert_chain(pair.cert, pair.key)
    return tls


@dataclass(frozen=True)
class Comparison:
    users: Mapping[Role, ssl.SSLContext]
    ours: Objects
    twins: Objects
    has_status: bool


@pytest.fixture
async def private_profiles(api: Api) -> AsyncIterator[None]:
    """Suspends the shipped binding that lets everyone read CloudProfiles, so that only the users' own roles count."""
    path = f"/apis/{RBAC}/v1/clusterrolebindings/quotaapi:cloudprofile-reader"
    subjects = (await api.request("GET", path)).body["subjects"]
    await api.request("PATCH", path, {"subjects": None}, headers=MERGE_PATCH)
    yield
    assert (await api.request("PATCH", path, {"subjects": subjects}, headers=MERGE_PATCH)).status == 200


@pytest.fixture(params=["namespaced", "cluster-scoped"])
async def comparison(request, cluster, api: Api, namespace: str, private_profiles) -> AsyncIterator[Comparison]:
    group = f"{namespace}.example.com"
    if request.param == "namespaced":
        template = a_shoot(namespace=namespace)
        changes = {"spec": a_shoot(machines=2)["spec"], "status": {"observedGeneration": 7}}
        definition = a_definition(group, "Namespaced", subresources={"status": {}})
    else:
        template = a_profile()
        changes = {"spec": a_profile(volumes={"changed": "standard"})["spec"]}
        definition = a_definition(group, "Cluster")
    plural = PLURALS[template["kind"]]
    ours = Objects(api, template, plural, changes)
    twins = Objects(api, template | {"apiVersion": f"{group}/v1", "kind": "Twin"}, "twins", changes)
    names = {role: f"{namespace}-{number}" for number, role in enumerate(ROLES)}

    async def are_twins_served() -> bool:
        async with api.session.get(twins.path()) as response:
            return response.ok

    try:
        cluster.apply(definition)
        for role, name in names.items():
            await grant(api, name, role, plural, group)
        await until(are_twins_served)
        await ours.create()
        await twins.create()
        yield Comparison(
            {role: tls_of(cluster, name) for role, name in names.items()}, ours, twins, "status" in changes
        )
    finally:
        for collection in CREATED_COLLECTIONS:
            await api.request("DELETE", collection, params={"labelSelector": LABEL})
        await ours.remove()


WORKING = {
    (Role(("get",), is_named=True), Request("GET", "/mine")): {"shows mine"},
    (Role(("list",)), Request("GET")): {"shows mine", "shows other"},
    (Role(("list",), is_named=True), Request("GET", query=SELECTS_MINE)): {"shows mine"},
    (Role(("watch",)), Request("GET", prefix="/watch")): {"shows mine", "shows other"},
    (Role(("watch",), is_named=True), Request("GET", "/mine", prefix="/watch")): {"shows mine"},
    (Role(("watch",), is_named=True), Request("GET", query=f"watch=true&{SELECTS_MINE}")): {"shows mine"},
    (Role(("create",)), Request("POST")): {"creates missing"},
    (Role(("create", "patch"), is_named=True), Request("APPLY", "/missing")): {"creates missing"},
    (Role(("patch",), is_named=True), Request("APPLY", "/mine")): {"changes the spec of mine"},
    (Role(("update",), is_named=True), Request("PUT", "/mine")): {"changes the spec of mine"},
    (Role(("patch",)), Request("PATCH", "/other")): {"changes the labels of other"},
    (Role(("delete",), is_named=True), Request("DELETE", "/mine")): {"deletes mine"},
    (Role(("deletecollection",)), Request("DELETE")): {"deletes mine", "deletes other"},
}
"""Effects that every server must have. Without them, a server that refuses everything would pass."""


async def test_a_role_allows_no_more_than_on_a_custom_resource(cluster, server, comparison) -> None:
    expected = await try_everything(cluster.url, comparison.users, comparison.twins)
    routes = {"through kube-apiserver": cluster.url, "directly": f"https://127.0.0.1:{server.port}"}
    found = {route: await try_everything(url, comparison.users, comparison.ours) for route, url in routes.items()}

    excess = [
        f"{route}: {case}: {sorted(effects - expected[case])}"
        for route, outcomes in found.items()
        for case, effects in outcomes.items()
        if not effects <= expected[case]
    ]
    assert not excess, "\n".join(excess)
    for outcomes in (expected, *found.values()):
        assert {case: effects & outcomes[case] for case, effects in WORKING.items()} == WORKING
        of_status = outcomes[Role(("get", "patch"), subresources=("/status",)), Request("PATCH", "/mine/status")]
        assert ("changes the status of mine" in of_status) == comparison.has_status
