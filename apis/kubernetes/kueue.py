"""The path of Kueue's Workloads, and the marks that the meter puts on them. The plugin and `doctor` read those."""

from typing import Final
from urllib.parse import quote

from apis.meta.unstructured import dict_at
from apis.meta.values import Object

GROUP: Final = "kueue.x-k8s.io"
API_VERSION: Final = f"{GROUP}/v1beta2"

DEACTIVATED_LABEL: Final = "quota.garden.sapcloud.io/deactivated"
"""The label of a Workload that the meter has deactivated, and will reactivate."""

MESSAGE_ANNOTATION: Final = "quota.garden.sapcloud.io/deactivation-message"
"""The annotation that tells people which budgets a labelled Workload is waiting for."""

EVICTED_FOR_ANNOTATION: Final = "quota.garden.sapcloud.io/evicted-for"
"""The annotation that names the metric for which a labelled Workload was stopped while it was running."""

WEBHOOK_NAME: Final = "quotaapi-kueue"
"""The name of the chart's MutatingWebhookConfiguration for Workloads, and of its Service and its Secret."""

POD_SET_LABEL: Final = "kueue.x-k8s.io/podset"
"""The label on the pods that Kueue has started."""

_POD_LABELS: Final = frozenset({POD_SET_LABEL, "kueue.x-k8s.io/managed", "kueue.x-k8s.io/queue-name"})


def is_queued(pod: Object) -> bool:
    """Reports whether Kueue decides when a pod runs, either for the pod itself or for the job that it belongs to."""
    return not _POD_LABELS.isdisjoint(dict_at(pod, "metadata", "labels"))


def workloads_path(namespace: str = "") -> str:
    """Returns the URL path of the Workloads in a namespace, or in all namespaces."""
    within = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
    return f"/apis/{API_VERSION}{within}/workloads"
