"""Finds a user's home namespace, and remembers it in a cookie.

Only users without cluster-wide access need a home namespace.

Kubernetes can't list the namespaces in which a user has permissions. Instead, this module tries a few
candidates, and the web UI asks the user if none of them works. The cookie is only a hint. It grants no
access, and is ignored unless the user has permissions in that namespace.
"""

from typing import Final

from aiohttp import web

from apis.meta.types.names import dns1123_label
from quotaapi.console.web.visit import Visit
from quotaapi.console.web.visitors import cookie

_KEEP_SECONDS: Final = 365 * 86400


async def find_home(visit: Visit) -> None:
    """Determines where the user has access, and records it in `visit`.

    If they may list quotas in all namespaces, `visit.everywhere` is set. Otherwise `visit.home` is set to a
    namespace in which they have permissions, or to "" if none is found. `visit.only_bills` is set if bills
    are all that they may read.
    """
    visit.everywhere = await visit.may("list", "quotas")
    visit.home = ""
    visit.only_bills = False
    if visit.everywhere:
        return
    chosen = visit.query.get("namespace", "") if visit.request.path == "/" else ""
    remembered = cookie(visit.request, _cookie_name(visit))
    shown = visit.namespace or visit.query.get("namespace", "")
    candidates = (chosen, remembered, visit.visitor.namespace, shown)
    for name in candidates:
        if await has_rights(visit, name):
            visit.home = name
            return
    for name in ("", *(name for name in candidates if not dns1123_label(name))):
        if await visit.may("list", "bills", name):
            visit.home = name
            visit.only_bills = True
            return


async def has_rights(visit: Visit, namespace: str) -> bool:
    """Reports whether the user may list Quotas or AppliedQuotas in a namespace.

    Returns false if `namespace` isn't a valid name.
    """
    return not dns1123_label(namespace) and (
        await visit.may("list", "appliedquotas", namespace) or await visit.may("list", "quotas", namespace)
    )


def remember_home(visit: Visit, response: web.StreamResponse) -> None:
    if visit.home and visit.home != cookie(visit.request, _cookie_name(visit)):
        response.set_cookie(_cookie_name(visit), visit.home, max_age=_KEEP_SECONDS, httponly=True, samesite="Strict")


def _cookie_name(visit: Visit) -> str:
    """Returns the name of the cookie that remembers the home namespace.

    The name includes the namespace of the kubeconfig context, so that after switching contexts the user
    starts in the new context's namespace.
    """
    context = visit.visitor.namespace
    return "quotaapi-ui-home" + ("" if dns1123_label(context) else f"-{context}")
