"""Looks up what a namespace has spent under quotas with bindings, so that a Correction can find those quotas."""

from datetime import date

from apis.garden.storage_keys import idle_spending_prefix, month_key, resource_prefix
from apis.garden.v1beta1.quotas.quotausage import QUOTA_USAGE
from apis.meta.storage.record import Record
from storage.interface import Backend
from storage.paging import read_pages


async def read_bound_spending(backend: Backend, namespace: str, month: date) -> list[Record]:
    """Returns the ledgers of these accounts, and their history for the month around a day. Raises storage errors.

    Everything is read at one revision, so spending that is moving between the records is found exactly once.
    """
    revision = await backend.current_revision()
    found: list[Record] = []
    for prefix in (
        resource_prefix(QUOTA_USAGE.plural, namespace),
        idle_spending_prefix(namespace),
        month_key(month, f"{namespace}/"),
    ):
        async for page in read_pages(backend, prefix, revision=revision):
            found += page
    return found
