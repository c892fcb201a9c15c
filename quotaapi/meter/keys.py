"""The identities of resources, and their paths in an API."""

from typing import Final, NamedTuple
from urllib.parse import quote

from apis.garden.v1beta1.meter import METER
from apis.group import GROUP, VERSION


class ApiResource(NamedTuple):
    """A resource in one version. The core group is empty."""

    group: str
    version: str
    plural: str

    def path(self, namespace: str = "") -> str:
        root = f"/apis/{self.group}" if self.group else "/api"
        within = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
        return f"{root}/{self.version}{within}/{self.plural}"


METERS: Final = ApiResource(GROUP, VERSION, METER.plural)
CLAIMS: Final = METERS._replace(plural="quotaclaims")
QUOTAS: Final = METERS._replace(plural="quotas")
APPLIED_QUOTAS: Final = METERS._replace(plural="appliedquotas")

RELEASE_FINALIZER: Final = {"releaseFinalizer": "true"}
"""The query with which the delete of a claim also removes the meter's finalizer."""
