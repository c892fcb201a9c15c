"""The history: the days that have left the books of their ledgers (`books.py`), and how to read both.

An *account* is the name of a set of books. A namespace's own account is `{namespace}`. The account that a quota with
bindings keeps for a namespace is `{namespace}/{name of the QuotaUsage}`. The history has one record for each account
and day with spending, and an index of the accounts of each quota:

    ~days/{date}/{account}                    the amounts and the owners of that day
    ~members/{month}/{quota}/{account}        the account has a day in that month that belongs to the quota
    ~corrected/{date}/{namespace}             the sum of the Corrections of that day

**Reads grow with the answer.** The whole company's bill is one range for each day. A namespace's bill is one key for
each day. A quota's bill looks up its accounts in the index first, so it never passes over other teams' records. Pruning
removes whole dates, and needs no list of the namespaces that once existed.

**No server keeps the history in memory.** These keys are outside the watch cache, so a namespace that is gone costs
nothing but space in etcd.

**A day moves from its ledger to the history in one transaction** (`write_rules/day_recording.py`). A reader takes the
ledgers first and the history afterwards. It then sees each day at least once, and prefers the history if it sees a day twice.
"""

from collections.abc import Mapping
from typing import Final

from admission.quota.books import Books, Day, Owners, decode_amounts, encode_amounts
from admission.quota.selection import Selection
from admission.quota.usage import decode
from apis.garden.storage_keys import NAMESPACE_LEDGERS, namespace_of_ledger, parse_day_key
from apis.meta.encoding import codec
from apis.meta.storage.record import Header, Record

KEPT_DAYS: Final = 400
"""The number of days for which the history is kept, not counting today."""


def account_of(ledger_key: str) -> str:
    """Returns the account whose books are in a namespace's ledger, a QuotaUsage or an idle record."""
    if ledger_key.startswith(NAMESPACE_LEDGERS):
        return namespace_of_ledger(ledger_key)
    return ledger_key.split("/", 2)[2]


def books_of(ledger: Record) -> Books | None:
    """Returns the books in a namespace's ledger, a QuotaUsage or an idle record, or None if it keeps none."""
    stored = ledger.header.books
    if stored is None or not ledger.key.startswith(NAMESPACE_LEDGERS):
        return usage_books(ledger.header)
    return Books.decode(stored, decode(ledger.header.charge), Selection.of_record(ledger).owners)


def usage_books(header: Header) -> Books | None:
    """Returns the books in the header of a QuotaUsage or an idle record, or None if it keeps none.

    Books without owners are closed: a quota with a selector has taken over the name, and only ended days are left.
    """
    if (stored := header.books) is None:
        return None
    if "owners" not in stored:
        return Books.decode(stored, {}, Owners())
    return Books.decode(stored, decode(header.charge), Owners.decode(stored["owners"]))


def encode_usage_books(books: Books) -> Mapping[str, object] | None:
    """Returns `Header.books` for a QuotaUsage or an idle record, or None if the books are closed and empty."""
    if books.owners.quotas:
        return books.encode() | {"owners": books.owners.encode()}
    return None if books.is_empty else books.encode()


def encode_day(day: Day) -> bytes:
    """Returns the body of a day's record."""
    return codec.encode({"spent": encode_amounts(day.spent), **day.owners.encode()})


def read_day(record: Record) -> Day:
    """Decodes a record under `~days/`."""
    stored = record.object()
    return Day(parse_day_key(record.key)[0], decode_amounts(stored["spent"]), Owners.decode(stored))
