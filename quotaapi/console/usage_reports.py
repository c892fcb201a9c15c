"""Reads UsageReports, which say who uses a quota now."""

from collections.abc import Awaitable, Callable, Mapping

from admission.quota.charge_targets import usage_name
from apis.garden.v1beta1.usagereport import LISTS, SUBRESOURCE
from apis.meta.values import Object
from quotaapi.console.calls import path_of

Get = Callable[[str, Mapping[str, str]], Awaitable[Object]]
"""Sends a GET with a path and query parameters, and returns the body. Raises KubeError."""


def usage_path(namespace: str, name: str, *, member_of: str = "") -> str:
    """Returns the path of a quota's report on all projects, or of that for the members of one."""
    if member_of:
        return f"{path_of('appliedquotas', member_of, usage_name(namespace, name))}/{SUBRESOURCE}"
    return f"{path_of('quotas', namespace, name)}/{SUBRESOURCE}"


async def read_report(get: Get, path: str, parameters: Mapping[str, str]) -> Object:
    """Reads all pages of a report, and joins their lists."""
    report = await get(path, parameters)
    while token := report.pop("continue", ""):
        page = await get(path, {**parameters, "continue": token})
        for name in report.keys() & LISTS:
            report[name] += page[name]
        report["continue"] = page.get("continue", "")
    return report
