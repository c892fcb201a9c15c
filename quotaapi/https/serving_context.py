"""The TLS settings of a listener, which can be replaced without closing the port."""

import ssl
from pathlib import Path


class ServingContext:
    """Lets a running listener switch to a different TLS context.

    The listener always uses `context`, which passes each handshake on to `current`. To serve a different
    certificate, assign a new context to `current`. Open connections keep the context that they started with.
    A client that asks for a host name in `by_name` gets that context instead.
    """

    def __init__(self, first: ssl.SSLContext) -> None:
        self.context = first
        self.current = first
        self.by_name: dict[str, ssl.SSLContext] = {}
        self.context.sni_callback = self._switch

    def _switch(self, connection: ssl.SSLObject, name: str | None, _old: ssl.SSLContext) -> None:
        """Switches a new connection to the current context.

        OpenSSL calls this during every handshake, with or without a server name, before it chooses a
        certificate.
        """
        connection.context = self.by_name.get(name or "", self.current)


def server_context(cert: Path, key: Path, client_cas: bytes | None) -> ssl.SSLContext:
    """Returns a TLS context for a server that accepts optional client certificates.

    A client certificate must be signed by one of `client_cas` (in DER format). If `client_cas` is None,
    clients aren't asked for a certificate. Raises OSError if a certificate or the key is unusable.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(cert, key)
    except OSError as error:  # The original message doesn't name either file.
        raise OSError(f"{cert} and {key}: {error}") from error
    if client_cas:
        context.load_verify_locations(cadata=client_cas)
    if client_cas is not None:
        context.verify_mode = ssl.CERT_OPTIONAL
    # As in Go, an intermediate CA in the bundle is trusted even if its issuer isn't in the bundle.
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    # Disable session tickets, which omit the client's intermediate certificates, and renegotiation, which
    # would let the client replace its certificate.
    context.num_tickets = 0
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_RENEGOTIATION
    context.set_alpn_protocols(["http/1.1"])
    return context
