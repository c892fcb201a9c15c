"""Validates the name of a Meter. The name determines which resource is metered."""

import re
from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.metering.claim_owners import meter_name
from apis.group import GROUP
from apis.meta import field_errors
from apis.meta.field_errors import FieldError

_NAME: Final = "metadata.name"
_RESOURCE: Final = re.compile("[a-z]([-a-z0-9]{0,61}[a-z0-9])?")
_NO_GROUP: Final = re.compile(r"core|v[0-9]+((alpha|beta)[0-9]+)?(\..*)?")

_CORE: Final = (
    "configmaps", "endpoints", "events", "limitranges", "nodes", "persistentvolumeclaims",
    "persistentvolumes", "pods", "podtemplates", "replicationcontrollers", "resourcequotas", "secrets",
    "serviceaccounts", "services",
)  # fmt: skip
"""The resources in the core API group that can be metered. A fixed list is enough, because that group can't
be extended.
"""

_NEEDED: Final = "the meter and the quota server need this resource in order to start"
_REFUSED_GROUPS: Final = {
    GROUP: "this server already counts its own objects; limit a metric such as quotaclaims, or use "
    "count/<resource> in a ResourceQuota",
    "admissionregistration.k8s.io": _NEEDED,
    "apiregistration.k8s.io": _NEEDED,
    "authentication.k8s.io": _NEEDED,
    "authorization.k8s.io": _NEEDED,
}
_REFUSED: Final = {
    "namespaces": _NEEDED,
    "leases.coordination.k8s.io": "while the meter is down, nodes and controllers would be unable to renew their "
    "leases, so "
    "nothing could restart the meter",
}


def name_errors(group: str, resource: str) -> Iterator[FieldError]:
    name = meter_name(group, resource)
    if why := _REFUSED.get(name) or _REFUSED_GROUPS.get(group):
        yield field_errors.forbidden(_NAME, f"{name} cannot be metered: {why}")
    elif not _RESOURCE.fullmatch(resource) or not (group or resource in _CORE):
        detail = (
            "must be <plural>.<group>, such as deployments.apps, as shown by `kubectl "
            f"api-resources -o name`, or one of these core resources: {', '.join(_CORE)}"
        )
        yield field_errors.invalid(_NAME, name, detail)


def name_warnings(group: str) -> Iterator[str]:
    # This is only a warning, because a real group name can start like a version, for example v2.edp.epam.com.
    if _NO_GROUP.fullmatch(group):
        yield (
            f'{_NAME}: "{group}" is interpreted as an API group. A Meter\'s name contains no '
            "version, and no group for core resources, for example pods or deployments.apps"
        )
