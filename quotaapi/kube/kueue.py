"""The path of Kueue's Workloads, and the marks that the meter puts on them. The plugin and `doctor` read those."""

from typing import Final
from urllib.parse import quote

API_VERSION: Final = "kueue.x-k8s.io/v1beta2"

DEACTIVATED_LABEL: Final = "quota.garden.sapcloud.io/deactivated"
"""The label of a Workload that the meter has deactivated, and will reactivate."""

MESSAGE_ANNOTATION: Final = "quota.garden.sapcloud.io/deactivation-message"
"""The annotation that tells people which budgets a labelled Workload is waiting for."""

EVICTED_FOR_ANNOTATION: Final = "quota.garden.sapcloud.io/evicted-for"
"""The annotation that names the metric for which a labelled Workload was stopped while it was running."""

WEBHOOK_NAME: Final = "quotaapi-kueue"
"""The name of the chart's MutatingWebhookConfiguration for Workloads, and of its Service and its Secret."""


def workloads_path(namespace: str = "") -> str:
    """Returns the URL path of the Workloads in a namespace, or in all namespaces."""
    within = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
    return f"/apis/{API_VERSION}{within}/workloads"
