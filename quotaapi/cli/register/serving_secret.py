"""The serving certificate that `quotaapi register` keeps in a Secret, and its renewal.

kube-apiserver has to trust a new certificate before servers use it. So the APIService is always changed first; if the
command fails in between, nothing is broken, and the next run issues another certificate.

A CronJob renews it, and not the leader, so that servers need no right to change a Secret or the APIService.
"""

from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from apis.meta.values import Object
from quotaapi.cli.register.objects import (
    ServiceLocation,
    describe,
    path_of,
    registration,
    secret_data,
    serving_secret,
)
from quotaapi.https.service_certificate import (
    ServiceCertificate,
    is_issued_here,
    is_usable,
    issue_service_certificate,
    names_of,
    unexpired_authorities,
)
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.objects import find


class RegistrationFailed(Exception):
    """The server cannot be registered. The text tells the user why."""


async def find_serving(client: KubeClient, location: ServiceLocation) -> ServiceCertificate:
    """Returns the certificate in the Secret, or an empty one if there is none. Raises KubeError."""
    secret = serving_secret(location, ServiceCertificate())
    return _decoded(await find(client, path_of(secret)) or {})


async def current_or_new(
    client: KubeClient, location: ServiceLocation, now: datetime
) -> ServiceCertificate:
    """Returns the certificate in the Secret if it is still usable, and otherwise a new one.

    The new CA bundle includes the old CAs, since servers use the old certificate for up to a minute.
    """
    found = await find_serving(client, location)
    if is_usable(found, location.server_names, now):
        return found
    made = issue_service_certificate(location.server_names, now)
    return replace(made, ca_bundle=made.ca_bundle + unexpired_authorities(found.ca_bundle, now))


async def renew(client: KubeClient, location: ServiceLocation, now: datetime) -> str:
    """Replaces the certificate if it expires soon, and returns a line for the user.

    This reads and changes nothing but the Secret and the APIService's caBundle.
    Raises RegistrationFailed or KubeError.
    """
    secret = serving_secret(location, ServiceCertificate())
    stored = await _get(client, secret)
    found = _decoded(stored)
    if not is_issued_here(found):
        return f"{describe(secret)} unchanged: its certificate is not from `quotaapi register`"
    names = names_of(found)
    if is_usable(found, names, now):
        return f"{describe(secret)} unchanged: it does not expire soon"
    made = issue_service_certificate(names, now)
    api_service = registration(location, b"")[-1]
    registered = await _get(client, api_service)
    trusted = b64decode(registered["spec"].get("caBundle") or "")
    bundle = made.ca_bundle + unexpired_authorities(trusted, now)
    ca_bundle = {"caBundle": b64encode(bundle).decode()}
    await _patch(client, api_service, registered, {"spec": ca_bundle})
    data = secret_data(replace(made, ca_bundle=bundle))
    await _patch(client, secret, stored, {"data": data})
    return f"{describe(secret)} renewed"


async def _get(client: KubeClient, obj: Object) -> Mapping[str, Any]:
    found = await find(client, path_of(obj))
    if found is None:
        raise RegistrationFailed(f"{describe(obj)} does not exist: run `quotaapi register` first")
    return found


async def _patch(
    client: KubeClient, obj: Object, read: Mapping[str, Any], change: Mapping[str, Any]
) -> None:
    """Patches an object unless it has changed since it was read.

    Otherwise two concurrent renewals would drop each other's CA.
    """
    version = {"resourceVersion": read["metadata"]["resourceVersion"]}
    await client.request(
        "PATCH", path_of(obj), {"metadata": version, **change}, content_type=MERGE_PATCH
    )


def _decoded(secret: Mapping[str, Any]) -> ServiceCertificate:
    data = secret.get("data") or {}
    cert, key, bundle = (b64decode(data.get(k, "")) for k in ("tls.crt", "tls.key", "ca.crt"))
    return ServiceCertificate(cert, key, bundle)
