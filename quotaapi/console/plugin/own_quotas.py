"""Reads a sponsor's quotas and their usage. That needs no rights in the projects."""

from collections.abc import Iterable

from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.names import full_name, key_of
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import note
from quotaapi.console.plugin.words import suggestion
from quotaapi.console.usage_reports import read_report, usage_path


async def own_quotas(session: Session, only: tuple[str, str] | None = None) -> list[Object] | None:
    """Returns the Quotas in the session's namespace, or `only` the one with that namespace and name.

    Returns None if the user may not list them. Raises KubeError if the one cannot be read.
    """
    if only is None:
        return await if_allowed(session.list("quotas"))
    home = session.within(only[0])
    if found := await home.find("quotas", only[1]):
        return [found]
    name, others = "/".join(only), await if_allowed(home.list("quotas")) or ()
    raise ConsoleError(f"There is no quota {name}.{suggestion(name, map(full_name, others))}")


async def usage_of(session: Session, quota: Object, include: str, **more: str) -> Object | None:
    """Returns the lists `include` of a Quota's UsageReport, or None with a warning if that is forbidden."""
    path = usage_path(*key_of(quota))
    parameters = {"include": include, "days": "1", **more}
    report = await if_allowed(read_report(session.read, path, parameters))
    if report is None:
        note(f"Warning: you may not see who uses {full_name(quota)}; that needs quotas/usage.")
    return report


async def items_of(
    session: Session, quotas: Iterable[Object], include: str, **more: str
) -> list[Object]:
    """Returns one list of the UsageReports of all quotas, joined. An item may be in it several times."""
    reports = [await usage_of(session, quota, include, **more) for quota in quotas]
    return [item for report in reports if report for item in report[include]]
