"""Watches the cluster's namespaces, and finds the namespace on the hub that each one is charged to.

A member's namespace is charged to the hub's namespace of the same name, or to the one in its label `CHARGE_TO`. So a
member deals with two sets of labels. Its own labels decide which Meters apply, because its kube-apiserver matches the
webhooks against them. The labels on the hub decide which quotas apply.

The label has no effect on the hub, where each namespace is charged to itself. It has none in a Shoot either, where
everything is charged to the Shoot's namespace.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from apis.garden.v1beta1.metering.meteredcluster import CHARGE_TO
from apis.kubernetes.namespaces import NAME_LABEL, SYSTEM_NAMESPACE
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import dict_at, is_terminating, text_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import NotFound
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.settings import MeterSettings

_NAMESPACES: Final = ApiResource("", "v1", "namespaces")
_SYSTEM: Final = Key("", SYSTEM_NAMESPACE)

Labels = Mapping[str, str]


class Namespace(NamedTuple):
    """The fields of a namespace that the meter keeps in memory."""

    labels: Labels
    uid: str = ""
    is_terminating: bool = False


def _parse(obj: Object) -> Namespace:
    metadata = obj["metadata"]
    return Namespace(dict_at(metadata, "labels"), text_at(metadata, "uid"), is_terminating(obj))


class Namespaces:
    """The namespaces of this cluster and of the hub. The caller runs `informers`.

    `relabelled` is called with the name of a namespace that has changed in this cluster. The `read_` methods bypass
    the caches, and raise KubeError.
    """

    def __init__(
        self, cluster: KubeClient, server: KubeClient, settings: MeterSettings, relabelled: Callable[[str], None]
    ) -> None:
        self._cluster = cluster
        self._settings = settings
        self._own = Informer(cluster, _NAMESPACES.path(), _parse, lambda key, _before: relabelled(key.name))
        self._hub = self._own
        # In a Shoot, all objects count, so that its administrator can't hide any by relabelling a namespace.
        self.informers: list[Informer[Any]] = [] if settings.shoot else [self._own]
        if settings.has_remote_server and not settings.shoot:
            # A stand-alone server doesn't serve namespaces.
            self._hub = Informer(server, _NAMESPACES.path(), _parse, optional=True, expected=(NotFound,))
            self.informers.append(self._hub)

    @property
    def is_member(self) -> bool:
        """Whether this cluster is neither the hub nor a Shoot. Clusters are told apart by the uid of kube-system."""
        if self._hub is self._own:
            return False
        own = self._own.values.get(_SYSTEM)
        hub = self._hub.values.get(_SYSTEM)
        return not (own and hub and own.uid == hub.uid)

    def active(self) -> Iterator[tuple[str, Labels]]:
        """Yields the name and the labels of each namespace in this cluster that isn't terminating."""
        return ((key.name, found.labels) for key, found in self._own.values.items() if not found.is_terminating)

    def labels(self, namespace: str) -> Labels | None:
        """Returns a namespace's labels in this cluster, or None if the namespace is unknown."""
        found = self._own.values.get(Key("", namespace))
        return found.labels if found else None

    def charged_to(self, namespace: str, labels: Labels | None = None) -> str:
        """Returns the hub's namespace that a namespace is charged to. `labels` defaults to the cached labels."""
        if self._settings.shoot:
            return self._settings.shoot[0]
        if not self.is_member:
            return namespace
        if labels is None:
            labels = self.labels(namespace) or {}
        return labels.get(CHARGE_TO) or namespace

    def reported_name(self, namespace: str) -> str:
        """Like `charged_to`, but ignores a label that isn't a valid name, because the server would refuse it."""
        name = self.charged_to(namespace)
        return namespace if dns1123_label(name) else name

    def names(self) -> Iterator[str]:
        """Yields the names of all namespaces in this cluster."""
        return (key.name for key in self._own.values)

    def on_hub(self, namespace: str) -> Namespace | None:
        """Returns the hub's namespace that a namespace is charged to, or None if the hub doesn't have it.

        A stand-alone server accepts every name, and doesn't reveal any labels. They are assumed to be as here.
        """
        name = self.charged_to(namespace)
        if self.is_member and not self._hub.values:
            return Namespace({**(self.labels(namespace) or {}), NAME_LABEL: name})
        return self._hub.values.get(Key("", name))

    async def read_labels(self, namespace: str) -> Labels | None:
        found = (await read(self._cluster, _NAMESPACES, Key("", namespace))).obj
        return None if found is None else _parse(found).labels

    async def read_charged_to(self, namespace: str) -> str:
        return self.charged_to(namespace, await self.read_labels(namespace) if self.is_member else None)
