"""The response headers that keep other sites from embedding, reading or scripting the web UI."""


def security_headers(form_origin: str = "") -> dict[str, str]:
    """Returns the headers of a response. Its forms can only be sent to its own origin, and to `form_origin`."""
    form_targets = f"'self' {form_origin}".strip()
    return {
        "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        f"connect-src 'self'; form-action {form_targets}; base-uri 'none'; frame-ancestors 'none'",
        "Cross-Origin-Resource-Policy": "same-origin",
        # Browsers send a form with `Origin: null` if its target gets no referrer. Other sites must get none, because
        # the host name can be a secret (see `LoopbackLogin`).
        "Referrer-Policy": "origin" if form_origin else "same-origin",
        "X-Content-Type-Options": "nosniff",
    }
