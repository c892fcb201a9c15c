"""Reads the choices that forms offer. If the user may not list them, the form shows a plain text field instead."""

from apis.garden.v1beta1.common.metric_names import COST, KNOWN, SUPPORTED, canonical_metric
from apis.garden.v1beta1.gardener.workers import providers_in
from apis.kubernetes.namespaces import NAME_LABEL
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.web.models.selections import Namespaces
from quotaapi.console.web.visit import Visit
from quotaapi.kube.errors import KubeError


async def namespaces(visit: Visit) -> Namespaces | None:
    """Returns the labels of all namespaces, or None if they cannot be listed."""
    found = await _metadata(visit, "namespaces")
    if found is None:
        return None
    return {metadata["name"]: {NAME_LABEL: metadata["name"], **dict_at(metadata, "labels")} for metadata in found}


async def secrets(visit: Visit, namespace: str) -> list[str]:
    """Returns the names of a namespace's Secrets, if they can be listed. Their data is never requested."""
    found = await _metadata(visit, "secrets", namespace) if namespace else None
    return sorted(metadata["name"] for metadata in found or ())


async def metrics(visit: Visit) -> list[str]:
    """Returns the metric names to suggest in a form.

    These are the built-in metrics, and any others that existing quotas limit.
    """
    quotas = await if_allowed(visit.items("quotas")) or ()
    named = {name for quota in quotas for name in dict_at(quota, "spec", "metrics")}
    fixed = (name for name in SUPPORTED if visit.has_profiles or name not in KNOWN or name == COST)
    return sorted(set(filter(None, map(canonical_metric, (*fixed, *named)))))


async def offers(visit: Visit) -> dict[str, Object]:
    """Returns the `machineTypes` and `volumeTypes` that Shoots can use.

    They come from the CloudProfiles. Each key combines a profile's name and a cloud provider,
    as in `profile/provider`.
    """
    return {
        f"{profile['metadata']['name']}/{provider}": {
            kind: [
                offered
                for offered in dict_at(profile, "spec", provider, "constraints").get(kind) or ()
                if offered.get("usable") is not False
            ]
            for kind in ("machineTypes", "volumeTypes")
        }
        for profile in await if_allowed(visit.items("cloudprofiles")) or ()
        for provider in providers_in(dict_at(profile, "spec"))
    }


async def _metadata(visit: Visit, plural: str, namespace: str = "") -> list[Object] | None:
    try:
        return [obj["metadata"] for obj in await visit.items(plural, namespace)]
    except KubeError as error:
        # A stand-alone server doesn't serve these resources, and the user may have typed an invalid
        # namespace.
        if error.status not in (400, 403, 404, 405, 406):
            raise
        return None
