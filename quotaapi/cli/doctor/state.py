"""Reads the objects that `quotaapi doctor` examines. It changes nothing in the cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from apis.group import GARDEN_V1BETA1, GROUP, VERSION
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.cli.register.objects import NAME
from quotaapi.kube import kueue
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, KubeUnavailable, NotFound
from quotaapi.kube.keys import Key, key_of
from quotaapi.kube.listing import list_all
from quotaapi.kube.objects import find
from quotaapi.meter.installation import configuration

API_SERVICE: Final = f"{VERSION}.{GROUP}"
REGISTER_BINDING: Final = "quotaapi-register"
"""The ClusterRoleBinding that makes the chart's registration Job a cluster-admin while it runs."""

_ADMISSION: Final = "/apis/admissionregistration.k8s.io/v1"


@dataclass(frozen=True)
class ClusterState:
    """The objects in a cluster that `quotaapi doctor` examines. A field is None if its object doesn't exist.

    * `namespaces` maps each namespace's name to its labels. Terminating namespaces are left out, as if they
      were already gone. This matters if quotaapi's own namespace was deleted: it stays in the Terminating
      phase for as long as quotaapi's APIService exists.
    * `api_error` is set if the Meters and quotas couldn't be read, and gives the reason.
    * `webhooks` are the meter's webhooks, and `other_webhooks` are all the others.
    * `ready_meters` is the number of ready pods behind the meter's Service.
    * `deactivated` names the Workloads that have the meter's label. It is None if the cluster has no Kueue, or if
      Kueue's API has failed with `kueue_error`. `has_kueue_webhook` says whether the value `meter.kueue` is on.
    """

    namespaces: Mapping[str, Mapping[str, str]]
    api_service: Object | None = None
    api_error: str = ""
    meters: Sequence[Object] = ()
    quotas: Sequence[Object] = ()
    server_deployment: Object | None = None
    webhook_configuration: Object | None = None
    other_webhooks: Sequence[Object] = ()
    ready_meters: int = 0
    network_policy: Object | None = None
    policy_binding: Object | None = None
    register_binding: Object | None = None
    daemon_sets: Sequence[Object] = ()
    deactivated: Sequence[Key] | None = None
    kueue_error: str = ""
    has_kueue_webhook: bool = False

    @property
    def webhooks(self) -> Sequence[Object]:
        return list_at(self.webhook_configuration, "webhooks")

    @property
    def server_namespace(self) -> str:
        return text_at(self.api_service, "spec", "service", "namespace")

    @property
    def meter_service(self) -> ReadOnlyObject:
        """The Service through which kube-apiserver calls the meter. It is empty if the meter is called by URL."""
        return dict_at(self.webhooks[0], "clientConfig", "service") if self.webhooks else {}


async def read_state(client: KubeClient) -> ClusterState:
    """Reads the state of a cluster. Raises KubeError if the cluster can't be read.

    An outage of quotaapi itself doesn't raise an error, but is recorded in `api_error`.
    """
    namespaces = await _items(client, "/api/v1/namespaces")
    configurations = await _items(client, configuration.CONFIGURATIONS)
    configurations += await _items(client, f"{_ADMISSION}/mutatingwebhookconfigurations")
    ours = [obj for obj in configurations if obj["metadata"]["name"] == configuration.NAME]
    others = [obj for obj in configurations if obj not in ours]
    state = ClusterState(
        namespaces={
            obj["metadata"]["name"]: dict_at(obj, "metadata", "labels")
            for obj in namespaces
            if "deletionTimestamp" not in obj["metadata"]
        },
        api_service=await find(
            client, f"/apis/apiregistration.k8s.io/v1/apiservices/{API_SERVICE}"
        ),
        webhook_configuration=next(iter(ours), None),
        other_webhooks=[webhook for obj in others for webhook in list_at(obj, "webhooks")],
        policy_binding=await find(
            client, f"{_ADMISSION}/validatingadmissionpolicybindings/quotaapi-pod-deletion"
        ),
        register_binding=await find(
            client, f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{REGISTER_BINDING}"
        ),
        daemon_sets=await _items(client, "/apis/apps/v1/daemonsets"),
        has_kueue_webhook=any(obj["metadata"]["name"] == kueue.WEBHOOK_NAME for obj in others),
    )
    state = await _with_workloads(client, state)
    return await _with_meter(client, await _with_server(client, state))


async def _with_workloads(client: KubeClient, state: ClusterState) -> ClusterState:
    selection = {"labelSelector": kueue.DEACTIVATED_LABEL}
    try:
        keys, _ = await list_all(client, kueue.workloads_path(), selection, key_of)
    except NotFound:
        return state
    except KubeError as error:
        return replace(state, kueue_error=error.message.strip())
    return replace(state, deactivated=keys)


async def _with_server(client: KubeClient, state: ClusterState) -> ClusterState:
    if not state.server_namespace:
        return state
    path = f"/apis/apps/v1/namespaces/{state.server_namespace}/deployments/{NAME}"
    state = replace(state, server_deployment=await find(client, path))
    try:
        meters = await _items(client, f"/apis/{GARDEN_V1BETA1}/meters")
        quotas = await _items(client, f"/apis/{GARDEN_V1BETA1}/quotas")
    except (KubeUnavailable, NotFound) as error:
        return replace(state, api_error=error.message.strip())
    return replace(state, meters=meters, quotas=quotas)


async def _with_meter(client: KubeClient, state: ClusterState) -> ClusterState:
    if not (service := state.meter_service):
        return state
    in_namespace = f"v1/namespaces/{service['namespace']}"
    of_service = {"labelSelector": f"kubernetes.io/service-name={service['name']}"}
    slices = await _items(
        client, f"/apis/discovery.k8s.io/{in_namespace}/endpointslices", of_service
    )
    endpoints = [endpoint for found in slices for endpoint in list_at(found, "endpoints")]
    policy_path = f"/apis/networking.k8s.io/{in_namespace}/networkpolicies/{configuration.NAME}"
    return replace(
        state,
        ready_meters=sum(
            dict_at(endpoint, "conditions").get("ready", True) for endpoint in endpoints
        ),
        network_policy=await find(client, policy_path),
    )


async def _items(
    client: KubeClient, path: str, selection: Mapping[str, str] | None = None
) -> list[Object]:
    items, _ = await list_all(client, path, selection or {}, lambda obj: obj)
    return list(items)
