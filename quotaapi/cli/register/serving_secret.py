"""Issues and renews the serving certificate that `quotaapi register` stores in a Secret.

kube-apiserver must trust a new certificate before quotaapi's servers use it. So the command first adds the
new CA to the APIService's caBundle, and then writes the certificate to the Secret. If it fails in between,
nothing is broken, and the next run issues another certificate.

The certificate is renewed by a CronJob. If the servers renewed it themselves, they would need permission to
change the Secret and the APIService.
"""

from base64 import b64decode
from dataclasses import replace
from datetime import datetime

from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.cli.register.objects import ServiceLocation, path_of, serving_secret
from quotaapi.https.pki import only_certificates
from quotaapi.https.service_certificate import (
    ServiceCertificate,
    is_usable,
    issue_service_certificate,
    unexpired_authorities,
)
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.objects import find


async def find_serving(client: KubeClient, location: ServiceLocation) -> ServiceCertificate:
    """Reads the serving certificate from its Secret. Raises KubeError.

    Returns an empty ServiceCertificate if no certificate is stored.
    """
    secret = serving_secret(location, ServiceCertificate())
    return certificate_in(await find(client, path_of(secret)))


def current_or_new(
    found: ServiceCertificate, trusted: bytes, location: ServiceLocation, now: datetime
) -> ServiceCertificate:
    """Returns the certificate `found` if it is still usable, and otherwise a new one.

    A new certificate's CA bundle also includes the old CAs in the PEM bundle `trusted`, because the servers keep
    using the old certificate for up to a minute.
    """
    if is_usable(found, location.server_names, now):
        return found
    made = issue_service_certificate(location.server_names, now)
    return replace(made, ca_bundle=made.ca_bundle + unexpired_authorities(trusted, now))


def certificate_in(secret: Object | None) -> ServiceCertificate:
    """Returns the certificate in a Secret. Whatever is missing is empty."""
    data = dict_at(secret, "data")
    cert, key, bundle = (b64decode(data.get(field, "")) for field in ("tls.crt", "tls.key", "ca.crt"))
    return ServiceCertificate(cert, key, only_certificates(bundle))
