"""Interfaces for reading webhook and policy configurations.

The configurations come from the cluster or, on a stand-alone server, from a folder of manifests.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from apis.meta.errors import StatusError
from apis.meta.values import Object, valueclass

API_VERSION: Final = "admissionregistration.k8s.io/v1"

MUTATING_WEBHOOKS: Final = "MutatingWebhookConfiguration"
VALIDATING_WEBHOOKS: Final = "ValidatingWebhookConfiguration"
POLICIES: Final = "ValidatingAdmissionPolicy"
POLICY_BINDINGS: Final = "ValidatingAdmissionPolicyBinding"

PLURALS: Final = {
    MUTATING_WEBHOOKS: "mutatingwebhookconfigurations",
    VALIDATING_WEBHOOKS: "validatingwebhookconfigurations",
    POLICIES: "validatingadmissionpolicies",
    POLICY_BINDINGS: "validatingadmissionpolicybindings",
}
KINDS: Final = tuple(PLURALS)

Changed = Callable[[Sequence[Object]], None]
"""A callback that receives all objects of a kind, sorted by name."""


@valueclass
class ParamKind:
    """The `paramKind` of a policy."""

    api_version: str
    kind: str


@valueclass
class Params:
    """The parameter objects of one kind, in any order. `namespaced` says whether the kind is namespaced."""

    objects: Sequence[Object]
    namespaced: bool


def unknown_param_kind(kind: ParamKind) -> StatusError:
    """Returns kube-apiserver's error for a `paramKind` that does not exist."""
    group, _, version = kind.api_version.rpartition("/")
    named = f"{group}/{version}, Kind={kind.kind}"
    message = f"failed to find resource referenced by paramKind: '{named}'"
    return StatusError(404, "NotFound", message)


class ConfigurationSource(Protocol):
    def follow(self, kind: str, changed: Changed) -> None:
        """Calls `changed` as soon as the objects of `kind` have been loaded, and again after each change.

        `kind` is one of `KINDS`. Until `changed` is first called, the plugin doesn't know which webhooks or
        policies apply, so it must refuse all API requests. `changed` must not raise exceptions or modify the
        objects.
        """
        ...

    async def params(self, kind: ParamKind, namespace: str) -> Params:
        """Returns the `kind` objects in `namespace`. For a cluster-scoped kind, `namespace` is ignored.

        Raises StatusError if the kind does not exist or cannot be read.
        """
        ...


class Namespaces(Protocol):
    async def namespace(self, name: str) -> Object | None:
        """Returns the Namespace, or None if it doesn't exist.

        Only `metadata` and `status.phase` are guaranteed to be set.

        On a stand-alone server, a namespace that isn't defined in the manifest folder has only the label
        `kubernetes.io/metadata.name`. Raises StatusError if the cluster doesn't respond.
        """
        ...


class Followers:
    """Implements `ConfigurationSource.follow` by keeping a list of callbacks and calling them when objects change."""

    def __init__(self) -> None:
        self._known: dict[str, Sequence[Object]] = {}
        self._followers: defaultdict[str, list[Changed]] = defaultdict(list)

    def follow(self, kind: str, changed: Changed) -> None:
        self._followers[kind].append(changed)
        if kind in self._known:
            changed(self._known[kind])

    def publish(self, kind: str, objects: Iterable[Object]) -> None:
        """Replaces all objects of a kind. If anything has changed, calls the callbacks for that kind."""
        ordered = sorted(objects, key=lambda obj: obj["metadata"]["name"])
        if ordered != self._known.get(kind):
            self._known[kind] = ordered
            for changed in self._followers[kind]:
                changed(ordered)
