"""Reads the usage, labels and quotas on which `kubectl quota suggest` and `quotaapi observe` base their suggestions."""

from collections.abc import Mapping
from typing import cast

from apis.garden.v1beta1.bill import BY_NAMESPACE
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.unstructured import dict_at
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import PRESENT, BillQuery, read_bill
from quotaapi.console.calls import ConsoleError
from quotaapi.console.plugin.session import Session
from quotaapi.console.suggestions import SuggestionQuery, Suggestions, suggest


async def read_suggestions(
    server: Session, cluster: Session, query: SuggestionQuery
) -> Suggestions:
    """Returns suggested quotas for all namespaces.

    The usage and the existing quotas are read from `server`, and the Namespace objects from `cluster`. The
    two sessions only differ for `quotaapi observe`.

    Raises KubeError, for example if the user may not list bills and quotas in all namespaces.
    """
    bill = await read_bill(server.within(""), BillQuery(PRESENT))
    existing = cast("list[RawQuota]", await server.items("quotas"))
    return suggest(query, bill.in_use, await _labels(cluster, bill, query), existing)


async def _labels(
    cluster: Session, bill: Bill, query: SuggestionQuery
) -> Mapping[str, Mapping[str, str]]:
    """Returns the labels of each namespace.

    If Namespaces can't be listed, it returns only the labels that the bill records, such as `team`.
    """
    if (namespaces := await cluster.read_if_possible("/api/v1/namespaces")) is not None:
        return {
            namespace["metadata"]["name"]: dict_at(namespace, "metadata", "labels")
            for namespace in namespaces["items"]
        }
    if query.group_by != BY_NAMESPACE and query.label not in bill.billing_labels:
        known = ", ".join(bill.billing_labels) or "none"
        raise ConsoleError(
            f"--by label:{query.label} needs permission to list the namespaces of a cluster. "
            f"Without it, choose one of the billing labels: {known}."
        )
    return {row.name: row.labels for row in bill.in_use}
