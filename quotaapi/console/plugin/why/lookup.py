"""Reads objects of any kind from the cluster, using API discovery to find their URLs."""

from contextlib import suppress
from typing import Final, NamedTuple
from urllib.parse import quote

from apis.garden.v1beta1.metering.meter import PODS, VOLUME_CLAIMS, meter_name
from apis.kubernetes.namespaces import NAME_LABEL
from apis.meta.unstructured import dict_at, group_of, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_readable
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.why.manifest import Manifest, name_of
from quotaapi.kube.errors import KubeError, Refused
from quotaapi.kube.listing import list_all


class ResourceType(NamedTuple):
    """A resource in one API version, such as `deployments` in `apps/v1`."""

    api_version: str
    plural: str
    is_namespaced: bool = True
    is_served: bool = True

    @property
    def name(self) -> str:
        """The name of the resource and of its Meter, such as `deployments.apps`."""
        return meter_name(self.api_version.rpartition("/")[0], self.plural)

    def path(self, namespace: str = "", name: str = "") -> str:
        place = ("namespaces", namespace) if namespace and self.is_namespaced else ()
        parts = (quote(part, safe="") for part in (*place, self.plural, name) if part)
        return "/".join((_version_path(self.api_version), *parts))


POD_TYPE: Final = ResourceType("v1", PODS)
VOLUME_CLAIM_TYPE: Final = ResourceType("v1", VOLUME_CLAIMS)
NAMESPACE_TYPE: Final = ResourceType("v1", "namespaces", is_namespaced=False)


class Lookup:
    """Gives one check access to its file and to the cluster. It reads each path only once.

    All methods raise KubeError if the cluster is unavailable.
    """

    def __init__(self, session: Session, manifest: Manifest) -> None:
        self.session = session
        self.manifest = manifest
        self._objects: dict[str, Object | None] = {}
        self._forbidden: set[str] = set()
        self._lists: dict[str, list[Object] | None] = {}

    async def get(self, path: str) -> Object | None:
        """Returns an object, or None if it doesn't exist or the user may not read it."""
        if path not in self._objects:
            try:
                self._objects[path] = (await self.session.call("GET", path, None)).body
            except Refused as error:
                if error.status == 403:
                    self._forbidden.add(path)
                elif error.status != 404:
                    raise
                self._objects[path] = None
        return self._objects[path]

    async def items(self, path: str) -> list[Object] | None:
        """Returns the objects in a collection, or None if it isn't served or the user may not list it."""
        if path not in self._lists:
            listed = await if_readable(list_all(self.session.client, path, {}, lambda obj: obj))
            self._lists[path] = listed[0] if listed else None
        return self._lists[path]

    async def is_standalone(self) -> bool:
        """Reports whether the server is a quotaapi server without a Kubernetes cluster, such as the demo."""
        return await self.get("/apis/apps/v1") is None

    async def is_new(self, namespace: str) -> bool:
        """Reports whether a namespace is known not to exist yet."""
        path = NAMESPACE_TYPE.path(name=namespace)
        return await self.get(path) is None and path not in self._forbidden

    async def future_labels(self, namespace: str) -> dict[str, str]:
        """Returns the labels that a namespace will have once the file is applied."""
        labels = {NAME_LABEL: namespace}
        for obj in (await self.get(NAMESPACE_TYPE.path(name=namespace)), self.manifest.find("Namespace", namespace)):
            labels.update(dict_at(obj, "metadata", "labels"))
        return labels

    async def type_of(self, obj: Object) -> ResourceType:
        """Returns an object's resource.

        If the cluster doesn't serve it, the answer comes from a CustomResourceDefinition in the file, or is a guess.
        """
        version = text_at(obj, "apiVersion")
        for resource in _resources(await self.get(_version_path(version))):
            if resource["kind"] == obj["kind"]:
                return ResourceType(version, resource["name"], resource["namespaced"])
        for definition in self.manifest.of_kind("CustomResourceDefinition"):
            spec = definition.get("spec")
            if (text_at(spec, "group"), text_at(spec, "names", "kind")) == (group_of(obj), obj["kind"]):
                is_namespaced = text_at(spec, "scope") != "Cluster"
                return ResourceType(version, text_at(spec, "names", "plural"), is_namespaced, is_served=False)
        return ResourceType(version, f"{obj['kind'].lower()}s", is_served=False)

    async def stored_version(self, obj: Object) -> Object | None:
        """Returns the object in the cluster that an object in the file would replace."""
        resource = await self.type_of(obj)
        if not (resource.is_served and name_of(obj)):
            return None
        return await self.get(resource.path(own_namespace(obj), name_of(obj)))

    async def dra_type(self, plural: str) -> ResourceType:
        """Returns a resource of Dynamic Resource Allocation, in the version that the cluster prefers."""
        preferred = text_at(await self.get("/apis/resource.k8s.io"), "preferredVersion", "groupVersion")
        return ResourceType(preferred or "resource.k8s.io/v1", plural)


async def read_named(session: Session, type_name: str, name: str) -> Object:
    """Returns an object in the session's namespace. Raises KubeError.

    As in kubectl, `type_name` is a kind, a plural or a short name, and may be followed by its API group, as in
    `jobs.batch`. If several groups have that name, the first one in the server's order wins.
    """
    word, _, group = type_name.lower().partition(".")
    groups = list_at(await session.read("/apis", {}), "groups")
    versions = ["v1", *(entry["groupVersion"] for served in groups for entry in served["versions"])]
    for version in versions:
        if group not in ("", version.rpartition("/")[0]):
            continue
        resources = []
        # An aggregated API that is down must not hide the groups that follow it.
        with suppress(KubeError):
            resources = _resources(await session.read(_version_path(version), {}))
        for resource in resources:
            if word in (resource["name"], resource["kind"].lower(), *list_at(resource, "shortNames")):
                found = ResourceType(version, resource["name"], resource["namespaced"])
                return await session.read(found.path(session.namespace, name), {})
    raise ConsoleError(f'{session.server} has no resource type "{type_name}". To check a file, use -f.')


def _version_path(version: str) -> str:
    return f"/{'apis' if '/' in version else 'api'}/{quote(version)}"


def _resources(discovered: Object | None) -> list[Object]:
    return [resource for resource in list_at(discovered, "resources") if "/" not in resource["name"]]
