"""The credentials that the meter and kube-apiserver use to authenticate each other.

The meter presents a certificate. kube-apiserver presents a token, which is part of the webhook's URL path.
All replicas share one Secret, which contains the certificate and a signing key. A token is a timestamp signed
with this key, so every replica can verify a token that another replica has just put into the path.

Tokens expire because they can leak: while the meter is unreachable, kube-apiserver shows the path to any user
whose request fails (docs/decisions.md, "The meter's webhook").
"""

import hmac
import secrets
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from quotaapi.https.service_certificate import (
    ServiceCertificate,
    is_usable,
    issue_service_certificate,
    names_of,
    unexpired_authorities,
)

TOKEN_RENEWAL_SECONDS: Final = 300
TOKEN_SECONDS: Final = 600
"""The lifetime of a token. It exceeds the renewal interval to allow for slow kube-apiservers and clock skew."""

_KEY_BYTES: Final = 32
_FIELDS: Final = ("tls.crt", "tls.key", "ca.crt", "token.key")


@dataclass(frozen=True, slots=True)
class WebhookSecret:
    """The content of the meter's Secret."""

    certificate: ServiceCertificate = field(default_factory=ServiceCertificate, repr=False)
    key: bytes = field(default=b"", repr=False)

    @classmethod
    def of_secret(cls, data: Mapping[str, str]) -> WebhookSecret:
        cert, private, bundle, key = (b64decode(data.get(name, "")) for name in _FIELDS)
        return cls(ServiceCertificate(cert, private, bundle), key)

    def secret_data(self) -> dict[str, str]:
        certificate = self.certificate
        values = (certificate.cert, certificate.key, certificate.ca_bundle, self.key)
        return {name: b64encode(value).decode() for name, value in zip(_FIELDS, values, strict=True)}

    def renewed(self, host: str, now: datetime) -> WebhookSecret:
        """Returns a copy of the credentials with a usable signing key, and a valid certificate for `host`.

        The key or the certificate is only replaced if it is missing, unusable or about to expire.

        The new CA bundle includes the old CAs, because replicas keep serving the old certificate for
        a few seconds.

        The new certificate is also valid for the old host names. Otherwise, two replicas with different
        addresses would keep replacing each other's certificates.
        """
        key = self.key if len(self.key) >= _KEY_BYTES else secrets.token_bytes(_KEY_BYTES)
        old = self.certificate
        if is_usable(old, [host], now):
            return WebhookSecret(old, key)
        made = issue_service_certificate(list(dict.fromkeys([host, *names_of(old)])), now)
        bundle = made.ca_bundle + unexpired_authorities(old.ca_bundle, now)
        return WebhookSecret(replace(made, ca_bundle=bundle), key)

    def trusts(self, certificate: ServiceCertificate) -> bool:
        """Reports whether this Secret's CA bundle includes the CA that issued `certificate`.

        That CA is the first entry in `certificate.ca_bundle`.
        """
        return certificate.ca_bundle.partition(b"-----END")[0] in self.certificate.ca_bundle

    def token(self, now: datetime) -> str:
        return self._signed(str(int(now.timestamp())))

    def is_token(self, token: str, now: datetime, seconds: float = TOKEN_SECONDS) -> bool:
        """Reports whether the token was signed with this key, at a time within `seconds` of `now`."""
        time = token.partition("-")[0]
        if not (self.key and token.isascii() and hmac.compare_digest(token, self._signed(time))):
            return False
        return abs(now.timestamp() - int(time)) <= seconds

    def _signed(self, time: str) -> str:
        # Each segment of a Service's path must be a DNS subdomain.
        return f"{time}-{hmac.new(self.key, time.encode(), 'sha256').hexdigest()[:40]}"
