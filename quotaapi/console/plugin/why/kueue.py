"""Finds out whether the meter keeps a job out of Kueue's queue because a budget is spent."""

from apis.kubernetes.kueue import DEACTIVATED_LABEL, MESSAGE_ANNOTATION, workloads_path
from apis.meta.unstructured import at, owners_of, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import if_readable
from quotaapi.console.plugin.session import Session
from quotaapi.kube.listing import list_all


async def why_deactivated(session: Session, stored: Object) -> str:
    """Returns the meter's explanation if it has deactivated the Workload of an object of any kind. Raises KubeError.

    Returns an empty string if it hasn't, if the cluster has no Kueue, or if the user may not list Workloads.
    """
    uid = text_at(stored, "metadata", "uid")

    def explanation(workload: Object) -> str:
        metadata = workload["metadata"]
        uids = {obj["uid"] for obj in (metadata, *owners_of(workload))}
        if uid not in uids or at(workload, "spec", "active") is not False:
            return ""
        message = text_at(metadata, "annotations", MESSAGE_ANNOTATION)
        return f"Kueue's Workload {metadata['name']} is waiting for budget. {message}"

    path = workloads_path(session.namespace)
    selection = {"labelSelector": DEACTIVATED_LABEL}
    listed = await if_readable(list_all(session.client, path, selection, explanation))
    return next(filter(None, listed[0]), "") if listed else ""
