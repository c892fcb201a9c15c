"""The certificate of the Helm chart's etcd, which `quotaapi register` keeps in a Secret, and its renewal.

Members and clients share one certificate: a client may write every key, so passing for a member gains it nothing.
etcd reads its certificate for each connection, but its CA only when it starts. So the CA keeps its name and key for
good, and the key is in the Secret, where no pod mounts it.
"""

from base64 import b64decode, b64encode
from collections.abc import Mapping
from datetime import datetime
from typing import Final

from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.cli.register.objects import ETCD, ServiceLocation, etcd_secret
from quotaapi.cli.register.serving_secret import RegistrationFailed
from quotaapi.https.mutual_certificate import current_or_new_files

_MEMBERS: Final = 3


def current_or_new_etcd_secret(
    stored: Object | None, location: ServiceLocation, now: datetime
) -> Object:
    """Returns the Secret to apply, given the stored one, if any. Raises RegistrationFailed."""
    found = {name: b64decode(text) for name, text in dict_at(stored, "data").items()}
    try:
        files = etcd_files(found, location.namespace, now)
    except (KeyError, TypeError, ValueError) as error:
        raise RegistrationFailed(
            f"Secret {location.namespace}/{ETCD} has no usable ca.crt and ca.key: delete it, run "
            "`quotaapi register`, and restart all etcd members"
        ) from error
    return etcd_secret(location, {name: b64encode(pem).decode() for name, pem in files.items()})


def etcd_files(found: Mapping[str, bytes], namespace: str, now: datetime) -> dict[str, bytes]:
    """Returns `current_or_new_files` for the names of the members in a namespace."""
    members = [f"{ETCD}-{number}" for number in range(_MEMBERS)]
    services = [f"{name}{suffix}.{namespace}.svc" for name in members for suffix in ("", "-peer")]
    return current_or_new_files(found, [*services, "localhost"], now)
