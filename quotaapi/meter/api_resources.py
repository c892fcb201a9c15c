"""Identifies API resources, and builds their URL paths."""

from typing import Final, NamedTuple
from urllib.parse import quote

from apis.garden.v1beta1.metering.meter import METER
from apis.group import GROUP, VERSION


class ApiResource(NamedTuple):
    """An API resource in a specific version. `group` is empty for the core group."""

    group: str
    version: str
    plural: str

    def path(self, namespace: str = "") -> str:
        root = f"/apis/{self.group}" if self.group else "/api"
        within = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
        return f"{root}/{self.version}{within}/{self.plural}"


METERS: Final = ApiResource(GROUP, VERSION, METER.plural)
CLUSTERS: Final = METERS._replace(plural="meteredclusters")
CLAIMS: Final = METERS._replace(plural="quotaclaims")
QUOTAS: Final = METERS._replace(plural="quotas")
APPLIED_QUOTAS: Final = METERS._replace(plural="appliedquotas")

RELEASE_FINALIZER: Final = {"releaseFinalizer": "true"}
"""The query parameter that makes a DELETE of a claim also remove the meter's finalizer."""
