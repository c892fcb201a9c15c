"""Tells a meter that is being stopped whether it is uninstalled, or only restarted.

The flag `--owner` names a ClusterRole that is installed together with the meter. If that role is gone, the meter is
being uninstalled. But `helm uninstall` also deletes the meter's account, so it can't read the role any more. A refusal
alone proves nothing, because the token of a force-deleted pod is refused too, and releasing the claims would then hand
out quota that is in use. So the meter watches the role. A watch is only authorized when it starts, and still delivers
the deletion.

Unlike a Helm hook, this can't make an uninstallation fail or wait.
"""

import logging
import time
from typing import Final

from apis.meta.unstructured import is_terminating
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, Unauthorized
from quotaapi.kube.informer import Informer
from quotaapi.kube.objects import owner_references

_log = logging.getLogger(__name__)

_CLUSTER_ROLES: Final = "/apis/rbac.authorization.k8s.io/v1/clusterroles"

_MAX_AGE_SECONDS: Final = 60
"""How long a deletion counts after the watch has ended.

The role and the account may have been created again since, and other replicas may be using the claims.
"""


class Owner:
    """The ClusterRole with this name. If the name is empty, the role is never gone."""

    def __init__(self, cluster: KubeClient, name: str) -> None:
        self._cluster = cluster
        self._name = name
        self._informer = Informer(
            cluster, _CLUSTER_ROLES, lambda role: not is_terminating(role), selector=f"metadata.name={name}"
        )

    async def watch(self) -> None:
        """Runs until cancelled."""
        await self._informer.run()

    async def is_gone(self) -> bool:
        """Reports whether the role is known to have been deleted."""
        try:
            return await owner_references(self._cluster, self._name) is None
        except KubeError as error:
            saw_deletion = self._informer.synced.is_set() and not any(self._informer.values.values())
            is_recent = time.monotonic() - self._informer.heard_at < _MAX_AGE_SECONDS
            if saw_deletion and is_recent and isinstance(error, (Forbidden, Unauthorized)):
                return True
            _log.warning("keeping the claims, because the ClusterRole named by --owner cannot be read: %s", error)
            return False
