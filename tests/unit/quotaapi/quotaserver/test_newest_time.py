"""The newest time in a store, from which a server may have to start its clock."""

from datetime import UTC, datetime, timedelta
from itertools import permutations
from unittest.mock import Mock

import pytest

from admission.enforcement.heartbeats import Heartbeat
from admission.quota.model.books import Books, Owners
from admission.quota.model.spending import millis_of
from apis.garden.storage_keys import HEARTBEATS, NAMESPACE_LEDGERS, resource_prefix
from quotaapi.quotaserver.newest_time import newest_time

QUOTAS = resource_prefix("quotas")
TIMES = [datetime(2026, 1, 1, tzinfo=UTC) + timedelta(days=days) for days in range(3)]


@pytest.mark.parametrize(("heard", "charged", "created"), list(permutations(TIMES)))
def test_heartbeats_ledgers_and_quotas_all_count(heard, charged, created, monkeypatch) -> None:
    monkeypatch.setattr(Heartbeat, "of_record", lambda _record: Mock(heard=heard))
    books = Books(millis_of(charged), {}, Owners()).encode()
    records = {
        HEARTBEATS: [Mock(key=HEARTBEATS)],
        NAMESPACE_LEDGERS: [Mock(key=NAMESPACE_LEDGERS, header=Mock(books=stored)) for stored in (books, None)],
        QUOTAS: [Mock(key=QUOTAS, object=lambda: {"metadata": {"creationTimestamp": created.isoformat()}})],
    }

    assert newest_time(Mock(cached=records.get)) == TIMES[-1]


def test_an_empty_store_has_no_time() -> None:
    assert newest_time(Mock(cached=lambda _prefix: [])) is None
