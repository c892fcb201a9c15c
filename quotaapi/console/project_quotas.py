"""Reads the quotas of a project for someone who decides about its request."""

from collections.abc import Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.secretbindings import quotas_of
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.calls import if_allowed, if_readable, path_of
from quotaapi.console.usage_reports import Get, read_report, usage_path


@dataclass(frozen=True, slots=True)
class ProjectQuotas:
    """AppliedQuotas of one namespace. Unless they are `complete`, other sponsors' quotas may apply too."""

    applied: Sequence[Object]
    complete: bool

    @property
    def caveat(self) -> str:
        """A sentence about what the caller could not see, or ""."""
        if self.complete:
            return ""
        if self.applied:
            return "The project may have further quotas that you may not see."
        return "You may not see the project's quotas, so check yourself whether the shared total has room."


async def quotas_for_decision(get: Get, request: Object) -> ProjectQuotas:
    """Returns the quotas of the request's namespace, as far as the caller may see them. Raises KubeError.

    A sponsor needs no rights in the project: the UsageReports of the requested quota, and of those that share
    a binding with it, have the same numbers.
    """
    project = own_namespace(request)
    if (listed := await if_allowed(get(path_of("appliedquotas", project), {}))) is not None:
        return ProjectQuotas(listed["items"], complete=True)
    own = await _report(get, quota_of(request), project)
    others = {key for each in own.get("bindings", ()) for key in quotas_of(each)} - {
        quota_of(request)
    }
    reports = [own, *[await _report(get, key, project) for key in sorted(others)]]
    applied = [
        {
            "spec": {"quotaRef": report["quotaRef"], "scope": report["scope"]},
            "status": each["applied"],
        }
        for report in reports
        for each in report.get("projects", ())
        if "applied" in each
    ]
    return ProjectQuotas(applied, complete=False)


async def _report(get: Get, quota: tuple[str, str], project: str) -> Object:
    """Returns a quota's report on the project, or nothing if the quota is gone or may not be read."""
    parameters = {"project": project, "include": "projects,bindings", "days": "1"}
    return await if_readable(read_report(get, usage_path(*quota), parameters)) or {}
