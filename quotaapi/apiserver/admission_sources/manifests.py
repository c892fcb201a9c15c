"""Parses and validates the files in `--admission-manifests-dir`. This module does no I/O.

These objects haven't been checked by kube-apiserver, and a mistake must not silently turn off a policy. So
each of the following is an error:

* An unknown field.
* An object whose kind isn't the `paramKind` of any policy. Policies, their bindings, webhook configurations,
  Namespaces and ConfigMaps are exempt.
* A policy binding whose policy is missing.

Configuration that is valid but has no effect, such as a policy without a binding, produces a warning.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from admission.policy.registration.configuration_rules import configuration_errors, unmatched_rules
from admission.policy.registration.configuration_schemas import SCHEMAS
from admission.policy.registration.configuration_source import API_VERSION, KINDS, POLICIES, POLICY_BINDINGS, ParamKind
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.schema.object_meta import OBJECT_META
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Anything, Boolean, MapOf, String, Struct
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.stored_params import stored_kinds
from quotaapi.apiserver.options.config_file import schema_faults

NAMESPACE: Final = ParamKind("v1", "Namespace")
CONFIG_MAP: Final = ParamKind("v1", "ConfigMap")
_POLICY: Final = ParamKind(API_VERSION, POLICIES)
_BINDING: Final = ParamKind(API_VERSION, POLICY_BINDINGS)
_CONFIGURATIONS: Final = {ParamKind(API_VERSION, kind): SCHEMAS[kind] for kind in KINDS}

_TEXTS: Final = MapOf(values=String())
_METADATA: Final = Schema(Struct(fields=OBJECT_META.fields, required=("name",)))
_BUILT_IN: Final = {
    **_CONFIGURATIONS,
    NAMESPACE: Schema(Struct(fields={"spec": Anything(), "status": Anything()})),
    CONFIG_MAP: Schema(Struct(fields={"data": _TEXTS, "binaryData": _TEXTS, "immutable": Boolean()})),
}


class ManifestError(ValueError):
    """Raised when the manifests are invalid. The message lists each error along with its file."""


@dataclass(frozen=True, slots=True)
class Manifests:
    """The parsed objects, indexed by kind, namespace (empty for cluster-scoped objects) and name."""

    objects: dict[ParamKind, dict[str, dict[str, Object]]] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)

    def named(self, kind: ParamKind, namespace: str = "") -> Mapping[str, Object]:
        return self.objects.get(kind, {}).get(namespace, {})

    def knows(self, kind: ParamKind) -> bool:
        return kind in _BUILT_IN or kind in self.objects

    def is_namespaced(self, kind: ParamKind) -> bool:
        """Returns whether a kind is namespaced. For a custom kind, this is inferred from its objects."""
        return kind == CONFIG_MAP if kind in _BUILT_IN else any(self.objects[kind])


def parse_manifests(files: Mapping[str, bytes], served: Sequence[Resource]) -> Manifests:
    """Parses manifest files and applies kube-apiserver's defaults.

    `files` maps file names to their contents, and `served` lists the resources that this server serves.
    Raises ManifestError if any manifest is invalid.
    """
    found = [(name, obj) for name, data in files.items() for obj in _objects(name, data)]
    found = [
        (f'{name}: {manifest["kind"]} "{manifest["metadata"].get("name", "")}"', manifest) for name, manifest in found
    ]
    _refuse([f"{where}: {fault}" for where, obj in found for fault in _faults(obj)])
    manifests = Manifests()
    for where, obj in found:
        metadata = obj["metadata"]
        namespaces = manifests.objects.setdefault(_kind(obj), {})
        named = namespaces.setdefault(metadata.get("namespace", ""), {})
        if named.setdefault(metadata["name"], obj) is not obj:
            raise ManifestError(f"{where}: is defined twice")
    _refuse([f"{where}: {fault}" for where, obj in found for fault in _conflicts(obj, manifests, served)])
    for where, obj in found:
        manifests.warnings.extend(f"{where}: {warning}" for warning in _warnings(obj, manifests, served))
    return manifests


def _refuse(faults: Sequence[str]) -> None:
    if faults:
        raise ManifestError("; ".join(faults))


def _kind(obj: Object) -> ParamKind:
    return ParamKind(obj["apiVersion"], obj["kind"])


def _objects(name: str, data: bytes) -> Iterator[Object]:
    try:
        documents = codec.decode_yaml_stream(data)
    except codec.DecodeError as error:
        raise ManifestError(f"{name}: {error}") from None
    for number, document in enumerate(documents, 1):
        where = f"{name}: document {number}"
        _refuse([f'{where}: duplicate field "{path}"' for path in document.duplicates])
        if document.value is not None:
            yield from _items(where, document.value)


def _items(where: str, value: Any) -> Iterator[Object]:
    match value:
        case {"apiVersion": version, "kind": str(kind), "items": list(items)} if kind.endswith("List"):
            # Lists from kube-apiserver give the kind only on the list itself, not on each item.
            implied = {} if kind == "List" else {"apiVersion": version, "kind": kind[:-4]}
            for index, item in enumerate(items):
                whole = implied | item if isinstance(item, dict) else item
                yield from _items(f"{where}: items[{index}]", whole)
        case {"apiVersion": str(), "kind": str(), "metadata": dict()}:
            yield value
        case _:
            raise ManifestError(f"{where}: must be an object with apiVersion, kind and metadata")


def _faults(obj: Object) -> list[str]:
    """Applies defaults to an object, and returns the errors that can be found without looking at other objects."""
    kind = _kind(obj)
    faults = [f"metadata: {fault}" for fault in schema_faults(obj["metadata"], _METADATA)]
    if kind in _BUILT_IN:
        faults += schema_faults(obj, _BUILT_IN[kind])
    if kind in _CONFIGURATIONS and not faults:
        faults += map(str, configuration_errors(obj))
    return faults


def _conflicts(obj: Object, manifests: Manifests, served: Sequence[Resource]) -> Iterator[str]:
    """Yields an object's conflicts with the other objects."""
    kind = _kind(obj)
    policies = manifests.named(_POLICY)
    namespaced = manifests.is_namespaced(kind)
    if bool(obj["metadata"].get("namespace")) != namespaced:
        yield f"metadata.namespace {'must' if namespaced else 'must not'} be set for this kind"
    if kind == _BINDING and obj["spec"]["policyName"] not in policies:
        yield f'spec.policyName: there is no policy "{obj["spec"]["policyName"]}" in the directory'
    if kind in stored_kinds(served):
        yield "params of this kind are read from the server: create the object there"
    elif kind not in _BUILT_IN and kind not in map(_param_kind, policies.values()):
        yield (
            f"this kind of {kind.api_version} is not the paramKind of any policy, a Namespace or "
            f"ConfigMap of v1, or one of {', '.join(KINDS)} of {API_VERSION}"
        )


def _param_kind(policy: Object) -> ParamKind | None:
    return _kind(policy["spec"]["paramKind"]) if "paramKind" in policy["spec"] else None


def _warnings(obj: Object, manifests: Manifests, served: Sequence[Resource]) -> Iterator[str]:
    if _kind(obj) in _CONFIGURATIONS:
        yield from unmatched_rules(obj, served)
    if _kind(obj) == _POLICY:
        bound = (binding["spec"]["policyName"] for binding in manifests.named(_BINDING).values())
        if obj["metadata"]["name"] not in bound:
            yield "has no effect, because no binding refers to it"
        kind = _param_kind(obj)
        if kind is not None and not manifests.knows(kind) and kind not in stored_kinds(served):
            yield "spec.paramKind: there is no object of this kind in the directory"
