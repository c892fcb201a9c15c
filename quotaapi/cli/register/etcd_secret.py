"""Issues and renews the certificate for the Helm chart's etcd.

`quotaapi register` stores this certificate in a Secret.

etcd's members and its clients share one certificate. This lets a client pose as a member, but it would gain
nothing by that, because it can already write all data.

A running etcd picks up a renewed certificate, but it only reads its CA at startup. So a renewal keeps the
CA's name and private key. That key is stored in the Secret, but isn't mounted into any pod.
"""

from base64 import b64decode, b64encode
from collections.abc import Mapping
from datetime import datetime
from typing import Final

from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.cli.register.apply import RegistrationFailed
from quotaapi.cli.register.objects import ETCD, ServiceLocation, etcd_secret
from quotaapi.https.mutual_certificate import current_or_new_files

_MEMBERS: Final = 3


def current_or_new_etcd_secret(stored: Object | None, location: ServiceLocation, now: datetime) -> Object:
    """Returns the etcd Secret to apply, reusing the `stored` certificate if possible. Raises RegistrationFailed."""
    found = {name: b64decode(text) for name, text in dict_at(stored, "data").items()}
    try:
        files = etcd_files(found, location.namespace, now)
    except (KeyError, TypeError, ValueError) as error:
        raise RegistrationFailed(
            f"Secret {location.namespace}/{ETCD} has no usable ca.crt and ca.key: delete it, run "
            "`helm upgrade`, and restart all etcd members"
        ) from error
    return etcd_secret(location, {name: b64encode(pem).decode() for name, pem in files.items()})


def etcd_files(found: Mapping[str, bytes], namespace: str, now: datetime) -> dict[str, bytes]:
    """Returns the certificate files for the etcd members in a namespace, reusing the `found` files if possible."""
    members = [f"{ETCD}-{number}" for number in range(_MEMBERS)]
    services = [f"{name}{suffix}.{namespace}.svc" for name in members for suffix in ("", "-peer")]
    return current_or_new_files(found, [*services, "localhost"], now)
