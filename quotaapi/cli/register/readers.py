"""Chooses the groups that may read CloudProfiles, which contain the prices."""

import sys
from collections.abc import Sequence
from typing import Final

from apis.kubernetes.distributions import is_gke
from apis.meta.unstructured import list_at
from apis.meta.user import AUTHENTICATED
from quotaapi.cli.register.apply import RegistrationFailed
from quotaapi.cli.register.objects import NAME, path_of
from quotaapi.cli.register.roles import DEFAULT_READER_GROUPS, public_readers
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.objects import find

READER_BINDING: Final = path_of(next(obj for obj in public_readers(NAME, ()) if "subjects" in obj))

_EVERYONE: Final = f"on GKE, the group {AUTHENTICATED} lets everyone with a Google account read CloudProfiles"
_REMEDY: Final = "Pass your own users' groups with --reader-groups"


async def bound_groups(client: KubeClient, path: str) -> list[str] | None:
    """Returns the groups in the role binding at `path`, or None if it doesn't exist. Raises KubeError."""
    stored = await find(client, path)
    if stored is None:
        return None
    return [subject["name"] for subject in list_at(stored, "subjects") if subject["kind"] == "Group"]


async def choose_reader_groups(client: KubeClient, given: Sequence[str] | None) -> Sequence[str]:
    """Returns the `given` groups, or else those of an earlier run, so that a renewal doesn't let others in.

    On GKE, it raises RegistrationFailed rather than add `system:authenticated`. If that group is already bound, it only
    prints a warning, because the same command must still renew the certificate. Also raises KubeError.
    """
    current = await bound_groups(client, READER_BINDING)
    chosen = current if given is None else given
    if not is_gke(await find(client, "/version")):
        return DEFAULT_READER_GROUPS if chosen is None else chosen
    if chosen is None:
        print(f"Warning: only administrators may read CloudProfiles, because this is GKE. {_REMEDY}.", file=sys.stderr)
        return ()
    if AUTHENTICATED in chosen:
        if AUTHENTICATED not in (current or ()):
            raise RegistrationFailed(f"{_EVERYONE}. Nothing was changed. {_REMEDY}")
        print(f"Warning: {_EVERYONE}. {_REMEDY}.", file=sys.stderr)
    return chosen
