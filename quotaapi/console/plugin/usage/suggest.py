"""Reads the usage, labels and quotas on which `kubectl quota suggest` and `quotaapi observe` base their suggestions."""

from collections.abc import Mapping
from typing import cast

from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.unstructured import dict_at
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.suggestions import SuggestionQuery, Suggestions, suggest
from quotaapi.console.model.usage_values import UsageReport
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage


async def read_suggestions(server: Session, cluster: Session, query: SuggestionQuery) -> Suggestions:
    """Returns suggested quotas for all namespaces.

    The usage and the existing quotas are read from `server`, and the Namespace objects from `cluster`. The
    two sessions only differ for `quotaapi observe`.

    Raises KubeError, for example if the user may not list usage reports and quotas in all namespaces.
    """
    usage = await read_usage(server.within(""), UsageQuery())
    existing = cast("list[RawQuota]", await server.items("quotas"))
    return suggest(query, usage.rows, await _labels(cluster, usage, query), existing)


async def _labels(cluster: Session, usage: UsageReport, query: SuggestionQuery) -> Mapping[str, Mapping[str, str]]:
    """Returns the labels of each namespace.

    If Namespaces can't be listed, it returns only the billing labels, such as `team`.
    """
    if (namespaces := await cluster.read_if_possible("/api/v1/namespaces")) is not None:
        return {
            namespace["metadata"]["name"]: dict_at(namespace, "metadata", "labels") for namespace in namespaces["items"]
        }
    if query.group_by != BY_NAMESPACE and query.label not in usage.billing_labels:
        known = ", ".join(usage.billing_labels) or "none"
        raise ConsoleError(
            f"--by label:{query.label} needs permission to list the namespaces of a cluster. "
            f"Without it, choose one of the billing labels: {known}."
        )
    return {row.name: row.labels for row in usage.rows}
