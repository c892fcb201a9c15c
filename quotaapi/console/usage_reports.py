"""Reads UsageReports, which describe the current usage of a quota and who is responsible for it."""

from collections.abc import Awaitable, Callable, Mapping

from admission.quota.charge_targets import usage_name
from apis.garden.v1beta1.usagereport import LISTS, SUBRESOURCE
from apis.meta.values import Object
from quotaapi.console.calls import path_of

Get = Callable[[str, Mapping[str, str]], Awaitable[Object]]
"""A function that sends a GET request with a path and query parameters, and returns the body. It raises KubeError."""


def usage_path(namespace: str, name: str, *, in_namespace: str = "") -> str:
    """Returns the API path of a quota's UsageReport.

    By default, this is the report for the quota's owner, which covers all of the quota's namespaces. If
    `in_namespace` names a namespace, it is the report that the users of that namespace may read.
    """
    if in_namespace:
        return (
            f"{path_of('appliedquotas', in_namespace, usage_name(namespace, name))}/{SUBRESOURCE}"
        )
    return f"{path_of('quotas', namespace, name)}/{SUBRESOURCE}"


async def read_report(get: Get, path: str, parameters: Mapping[str, str]) -> Object:
    """Reads all pages of a UsageReport, and concatenates their lists."""
    report = await get(path, parameters)
    while token := report.pop("continue", ""):
        page = await get(path, {**parameters, "continue": token})
        for name in report.keys() & LISTS:
            report[name] += page[name]
        report["continue"] = page.get("continue", "")
    return report
