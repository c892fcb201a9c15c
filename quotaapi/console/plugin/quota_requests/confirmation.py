"""Shows an administrator what an approval would grant, and asks them to confirm it."""

import signal
import sys
from collections.abc import Sequence

from rich.console import Console

from apis.garden.v1beta1.quotas.appliedquota import currency_of
from apis.garden.v1beta1.quotas.quotadecision import granted_terms
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.grant_effects import increases
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.quota_requests.request_view import request_row
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers import quota_reader
from quotaapi.console.text.display import one_line, terms_words


async def confirm(
    session: Session, request: RawQuotaRequest, decision: Object, warnings: Sequence[str], *, ask: bool
) -> None:
    """Shows the request, the effects of the decision and the server's `warnings` on standard error.

    Raises ConsoleError if `ask` is set and the user doesn't confirm.
    """
    terms = granted_terms(decision, request)
    quotas = await quota_reader.quotas_for_decision(session, request)
    currency = currency_of(*quotas.applied)
    fields = [*request_row(request, currency).items(), ("To grant", terms_words(terms, currency))]
    for effect in increases(request, terms, quotas.applied, quotas.unapplied, from_now=True):
        fields.append(("Effect", f"{effect.subject}: {effect.text}"))
        fields += [("Warning", effect.shortfall)] if effect.shortfall else []
        fields += [("" if other.enough else "Warning", other.text) for other in effect.other_limits]
    fields += [("Warning", warning) for warning in warnings]
    View(Console(stderr=True)).fields([*fields, ("Note", quotas.caveat)])
    if ask and not agrees("Approve this?"):
        raise ConsoleError("Nothing was granted. Answer y, or use --yes in a script.")


def agrees(question: str) -> bool:
    """Asks a question on standard error, and reports whether the user has answered yes."""
    # asyncio's SIGINT handler would only cancel the task, which has no effect while the task is blocked
    # reading stdin.
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        sys.stderr.write(f"{one_line(question)} [y/N] ")
        sys.stderr.flush()
        return sys.stdin.readline().strip().lower() in ("y", "yes")
    except KeyboardInterrupt:
        return False
    finally:
        signal.signal(signal.SIGINT, previous)
