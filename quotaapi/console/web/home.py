"""Finds a user's home namespace, and remembers their recent namespaces in a cookie.

Only users without cluster-wide access need a home namespace.

Kubernetes can't list the namespaces in which a user has permissions. Instead, this module tries a few
candidates, and the web UI asks the user if none of them works. The cookie is only a hint: anyone can edit it,
and it may be left over from another user of the same browser. It grants no access, and a name from it is neither
used nor shown unless the current user has permissions in that namespace.
"""

from typing import Final

from aiohttp import web

from apis.meta.types.names import dns1123_label
from quotaapi.console.web.visit import Visit
from quotaapi.console.web.visitors import cookie

_KEEP_SECONDS: Final = 365 * 86400
_MAX_REMEMBERED: Final = 10
_SEPARATOR: Final = "."


async def find_home(visit: Visit) -> None:
    """Determines where the user has access, and records it in `visit`.

    If they may list quotas in all namespaces, `visit.everywhere` is set. Otherwise `visit.home` is set to a
    namespace in which they have permissions, if one is found. `visit.only_bills` is set if bills
    are all that they may read, and `visit.visited` if they have permissions in the URL's namespace.
    """
    visit.everywhere = await visit.may("list", "quotas")
    if visit.everywhere:
        return
    chosen = visit.query.get("namespace", "") if visit.request.path == "/" else ""
    shown = visit.namespace or visit.query.get("namespace", "")
    candidates = (chosen, *_remembered(visit), visit.visitor.namespace, shown)
    for name in candidates:
        if await has_rights(visit, name):
            visit.home = name
            if await has_rights(visit, shown):
                visit.visited = shown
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


async def recent_namespaces(visit: Visit) -> list[str]:
    """Returns the remembered namespaces that the user may read, beginning with their home."""
    return [
        name
        for name in _remembered(visit)
        if await (visit.may("list", "bills", name) if visit.only_bills else has_rights(visit, name))
    ]


def remember_home(visit: Visit, response: web.StreamResponse) -> None:
    """Puts the user's home first in the cookie, followed by the namespace that they are looking at."""
    remembered = _remembered(visit)
    names = list(dict.fromkeys(filter(None, (visit.home, visit.visited, *remembered))))[:_MAX_REMEMBERED]
    if names != remembered:
        # With SameSite=Strict, a link from a chat would arrive without the cookie, and so replace the whole list.
        response.set_cookie(
            _cookie_name(visit), _SEPARATOR.join(names), max_age=_KEEP_SECONDS, httponly=True, samesite="Lax"
        )


def _remembered(visit: Visit) -> list[str]:
    """Returns the valid names in the cookie. Their number is limited, because each one costs access reviews."""
    names = cookie(visit.request, _cookie_name(visit)).split(_SEPARATOR)[:_MAX_REMEMBERED]
    return [name for name in dict.fromkeys(names) if not dns1123_label(name)]


def _cookie_name(visit: Visit) -> str:
    """Returns the name of the cookie that remembers the home namespace.

    The name includes the namespace of the kubeconfig context, so that after switching contexts the user
    starts in the new context's namespace.
    """
    context = visit.visitor.namespace
    return "quotaapi-ui-home" + ("" if dns1123_label(context) else f"-{context}")
