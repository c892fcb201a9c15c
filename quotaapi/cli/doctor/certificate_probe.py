"""Finds out when kube-apiserver will stop accepting the server's certificate."""

from base64 import b64decode
from dataclasses import dataclass
from datetime import datetime

from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.apiserver.certificates.authorities import first_expiry, last_expiry
from quotaapi.apiserver.certificates.data_dir import is_own_certificate
from quotaapi.cli.register.certificate_check import served_expiry
from quotaapi.cli.register.renewal import registered_location
from quotaapi.cli.register.serving_secret import find_serving
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError


@dataclass(frozen=True, slots=True)
class CertificateExpiry:
    """The time at which the certificate expires. If `is_upper_bound`, it couldn't be read, and may expire earlier."""

    time: datetime | None = None
    is_upper_bound: bool = False


async def read_expiry(client: KubeClient, api_service: Object) -> CertificateExpiry:
    """Returns when the server's certificate expires, or the last of the APIService's CAs if that is earlier."""
    bundle = b64decode(text_at(api_service, "spec", "caBundle"))
    try:
        of_certificate = await _certificate_expiry(client, bundle)
    except KubeError:
        of_certificate = None  # The user may not be allowed to read Secrets.
    earliest = min(filter(None, (of_certificate, last_expiry(bundle))), default=None)
    # A generated certificate expires together with its CA. But among several CAs, it may belong to an older one.
    is_dated_by_ca = is_own_certificate(bundle) and first_expiry(bundle) == last_expiry(bundle)
    return CertificateExpiry(earliest, is_upper_bound=of_certificate is None and not is_dated_by_ca)


async def _certificate_expiry(client: KubeClient, bundle: bytes) -> datetime | None:
    location = await registered_location(client)
    if location is None:
        return None
    if location.external_name:
        return await served_expiry(location.external_name, location.port, bundle, location.server_names[0])
    return first_expiry((await find_serving(client, location)).cert)
