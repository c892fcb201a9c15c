"""Finds the namespace of a visitor who has no rights in all of them, and lets the browser remember it.

Kubernetes cannot list the namespaces in which someone has rights. So candidates are tried, and the page asks if none
fits. The cookie is only a hint: it grants nothing, and is ignored unless the visitor has rights there.
"""

from typing import Final

from aiohttp import web

from apis.meta.types.names import dns1123_label
from quotaapi.console.page.visit import Visit

_KEEP_SECONDS: Final = 365 * 86400


async def find_home(visit: Visit) -> None:
    """Sets `visit.everywhere` and `visit.home`."""
    visit.everywhere = await visit.may("list", "quotas")
    visit.home = ""
    if visit.everywhere:
        return
    chosen = visit.query.get("namespace", "") if visit.request.path == "/" else ""
    remembered = visit.request.cookies.get(_cookie(visit), "")
    shown = visit.namespace or visit.query.get("namespace", "")
    for name in (chosen, remembered, visit.visitor.namespace, shown):
        if await has_rights(visit, name):
            visit.home = name
            return


async def has_rights(visit: Visit, namespace: str) -> bool:
    """Reports whether the visitor is a member or a sponsor in a namespace. Any text may be given."""
    return not dns1123_label(namespace) and (
        await visit.may("list", "appliedquotas", namespace)
        or await visit.may("list", "quotas", namespace)
    )


def remember_home(visit: Visit, response: web.StreamResponse) -> None:
    if visit.home and visit.home != visit.request.cookies.get(_cookie(visit)):
        response.set_cookie(
            _cookie(visit), visit.home, max_age=_KEEP_SECONDS, httponly=True, samesite="Strict"
        )


def _cookie(visit: Visit) -> str:
    """Returns the cookie's name. A context with another namespace starts there, not where the last one was."""
    context = visit.visitor.namespace
    return "quotaapi-ui-home" + ("" if dns1123_label(context) else f"-{context}")
