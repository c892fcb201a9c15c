"""Refuses a run of `quotaapi register` that would undo an earlier one because the user has forgotten a flag."""

from base64 import b64decode
from collections.abc import Mapping
from typing import Any

from apis.group import GROUP, VERSION
from apis.meta.unstructured import at, dict_at, list_at, text_at
from quotaapi.apiserver.certificates.data_dir import is_own_certificate
from quotaapi.cli.register.apply import RegistrationFailed
from quotaapi.cli.register.objects import (
    NAME,
    SERVING_SECRET,
    ServiceLocation,
    api_service,
    endpoints,
    path_of,
    service,
)
from quotaapi.https.service_certificate import ServiceCertificate, is_issued_here
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.objects import find


async def registered_service(client: KubeClient) -> Mapping[str, Any]:
    """Returns the APIService's reference to its Service. It is empty if there is no APIService."""
    return dict_at(await find(client, path_of(api_service(ServiceLocation(), b""))), "spec", "service")


async def registered_location(client: KubeClient) -> ServiceLocation | None:
    """Returns where kube-apiserver looks for the server, or None if none is registered. Raises KubeError."""
    reference = await registered_service(client)
    if not reference:
        return None
    namespace = reference["namespace"]
    host = await _external_name(client, ServiceLocation(namespace))
    return ServiceLocation(namespace, host, reference.get("port", ServiceLocation().port))


async def _external_name(client: KubeClient, location: ServiceLocation) -> str:
    """Returns the host that the Service points to, or an empty string if it is missing or points to pods."""
    stored = await find(client, path_of(service(location)))
    if stored is None or at(stored, "spec", "selector"):
        return ""
    if name := text_at(stored, "spec", "externalName"):
        return name
    subsets = list_at(await find(client, path_of(endpoints(location))), "subsets")
    return next((text_at(address, "ip") for subset in subsets for address in list_at(subset, "addresses")), "")


async def refuse_unasked_move(
    client: KubeClient, location: ServiceLocation, *, has_namespace: bool, has_port: bool
) -> None:
    """Raises RegistrationFailed if the default of an omitted flag differs from what is registered.

    `has_namespace` and `has_port` say whether the user has passed those flags.
    """
    registered = await registered_location(client)
    if registered is None:
        return
    omitted = []
    new_values = []
    steps_to_move = []
    if not has_namespace and registered.namespace != location.namespace:
        omitted.append(f"--namespace {registered.namespace}")
        new_values.append(f"--namespace {location.namespace}")
    if registered.external_name and not location.external_name:
        omitted.append(f"--external-name {registered.external_name}")
        steps_to_move.append(f"first run `kubectl delete service {NAME} -n {registered.namespace}`")
    if not has_port and registered.port != location.port:
        omitted.append(f"--port {registered.port}")
        new_values.append(f"--port {location.port}")
    if new_values:
        steps_to_move.append(f"pass {' '.join(new_values)}")
    if omitted:
        flags = " ".join(omitted)
        steps = ", and then ".join(steps_to_move)
        raise RegistrationFailed(
            f"the server was registered with {flags}, so this command would move it. Nothing was changed.\n"
            "Repeat the command with all of its earlier flags, including any --data-dir. "
            f"To move the server instead, {steps}."
        )


async def refuse_replacing_certificate(
    client: KubeClient, location: ServiceLocation, found: ServiceCertificate
) -> None:
    """Raises RegistrationFailed if the server uses the operator's own certificate. `found` comes from its Secret."""
    advice = (
        "Nothing was changed.\nTo keep the certificate, pass its CAs with --ca-file. To generate one instead, first"
    )
    remove_bundle = f"remove the caBundle with `kubectl edit apiservice {VERSION}.{GROUP}`"
    restart = "If you started the server with your certificate's files, restart it without them afterwards."
    if (found.cert or found.key) and not is_issued_here(found):
        raise RegistrationFailed(
            f"Secret {location.namespace}/{SERVING_SECRET} has a certificate that quotaapi didn't issue. "
            f"{advice} delete the Secret, and {remove_bundle}. {restart}"
        )
    # A server can get its certificate from elsewhere, and then only the APIService shows whose it is.
    registered = await find(client, path_of(api_service(location, b"")))
    bundle = b64decode(text_at(registered, "spec", "caBundle"))
    if bundle and not is_own_certificate(bundle):
        raise RegistrationFailed(
            f"the APIService's caBundle has a CA that quotaapi didn't create. {advice} {remove_bundle}. {restart}"
        )
