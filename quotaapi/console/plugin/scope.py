"""Reads what a command is about, and tells the user what their rights leave out."""

from collections.abc import Container, Iterable, Sequence
from typing import Final

from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.charged import ChargedObject
from quotaapi.console.names import full_name, key_of
from quotaapi.console.object_reader import ObjectQuery, charged
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import note
from quotaapi.console.plugin.words import suggestion
from quotaapi.console.reader import QuotaKey, from_report
from quotaapi.kube.errors import Forbidden

ALL_OBJECTS: Final = (
    ObjectQuery("clusters", "shoots", limit=0),
    ObjectQuery("claims", "quotaclaims", limit=0),
)


Choice = QuotaKey | LabelSelector | None
"""The value of `--quota` or of `-l`, or None if the user gave neither."""


def choice_words(only: QuotaKey | LabelSelector) -> str:
    return "/".join(only) if isinstance(only, tuple) else f"a quota with the labels {only}"


async def chosen_quotas(session: Session, only: Choice = None) -> list[Object] | None:
    """Returns the Quotas in the session's namespace, or `only` the chosen ones.

    Returns None if there is no choice and the user may not list them. Raises KubeError if the chosen ones cannot be
    read; of a single one, its usage suffices.
    """
    if only is None:
        return await if_allowed(session.list("quotas"))
    if isinstance(only, LabelSelector):
        return [
            it
            for it in await session.list("quotas")
            if only.matches(dict_at(it, "metadata", "labels"))
        ]
    home = session.within(only[0])
    try:
        found = await home.find("quotas", only[1])
    except Forbidden:
        if (found := await from_report(session, only)) is None:
            raise
    if found:
        return [found]
    name, others = "/".join(only), await if_allowed(home.list("quotas")) or ()
    raise ConsoleError(f"There is no quota {name}.{suggestion(name, map(full_name, others))}")


def warn_of_unread(quotas: Iterable[Object], read: Container[QuotaKey]) -> None:
    """Names the quotas whose usage is not among what was `read`."""
    for quota in quotas:
        if key_of(quota) not in read:
            note(f"Warning: you may not see who uses {full_name(quota)}; that needs quotas/usage.")


async def charged_here(session: Session) -> Sequence[ChargedObject] | None:
    """Returns the clusters and claims in the session's namespace, or None if the user may see neither."""
    found = await charged(session, ALL_OBJECTS, project=session.namespace)
    if len(found.unlisted) == len(ALL_OBJECTS) and not found.objects:
        return None
    for noun in found.unlisted:
        note(f"Warning: some {noun} may be left out, because you may not list them.")
    return found.objects
