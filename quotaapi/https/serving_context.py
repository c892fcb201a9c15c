"""The TLS settings of a port, which can be replaced while it is open."""

import ssl
from pathlib import Path


class ServingContext:
    """The listener keeps `context`, which hands each handshake to `current`.

    Assign to `current` to serve another certificate. Open connections keep the one that they started with.
    """

    def __init__(self, first: ssl.SSLContext) -> None:
        self.context = self.current = first
        self.context.sni_callback = self._switch

    def _switch(self, connection: ssl.SSLObject, _name: str | None, _old: ssl.SSLContext) -> None:
        """OpenSSL calls this in every handshake, with or without a server name, before it chooses a certificate."""
        connection.context = self.current


def server_context(cert: Path, key: Path, client_cas: bytes | None) -> ssl.SSLContext:
    """Returns a context in which a client certificate is optional, but must be signed by one of `client_cas` (DER).

    If `client_cas` is None, clients are not asked for one. Raises OSError if a certificate or the key is unusable.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(cert, key)
    except OSError as error:  # its message names neither file
        raise OSError(f"{cert} and {key}: {error}") from error
    if client_cas:
        context.load_verify_locations(cadata=client_cas)
    if client_cas is not None:
        context.verify_mode = ssl.CERT_OPTIONAL
    # As in Go, an intermediate CA in the bundle is trusted without its own issuer.
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    # A session ticket lacks the client's intermediate certificates, and a renegotiation could replace its certificate.
    context.num_tickets = 0
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_RENEGOTIATION
    context.set_alpn_protocols(["http/1.1"])
    return context
