"""The indexes of hidden records."""

from hypothesis import given
from hypothesis import strategies as st

from apis.meta.storage.record import Record
from storage.cache.hidden_store import HiddenStore
from storage.interface import HiddenIndex

LETTERS = HiddenIndex(".a/", lambda record: record.body, lambda record: record.body.decode())

keys = st.sampled_from([".a/1", ".a/2", ".a/3", ".b/1"])
changes = st.lists(st.tuples(keys, st.none() | st.text("xyz", max_size=3)))


@given(before=changes, after=changes)
def test_an_index_finds_what_a_scan_finds_whenever_it_was_built(
    before: list[tuple[str, str | None]], after: list[tuple[str, str | None]]
) -> None:
    store = HiddenStore({})
    for some in (before, after):
        for revision, (key, text) in enumerate(some):
            if text is None:
                store.remove(key)
            else:
                store.put(Record(key, revision, 0, text.encode()))

        for letter in "xyz":
            scanned = [record for record in store.under(".a/") if letter.encode() in record.body]
            assert store.by_index(LETTERS, letter) == scanned


def test_a_write_that_keeps_the_source_computes_no_values() -> None:
    computed: list[int] = []

    def values(record: Record) -> list[str]:
        computed.append(record.mod_revision)
        return ["x"]

    index = HiddenIndex(".a/", lambda record: record.body, values)
    store = HiddenStore({".a/1": Record(".a/1", 1, 0, b"{}")})
    store.by_index(index, "x")

    store.put(Record(".a/1", 2, 0, b"{}"))

    assert [record.mod_revision for record in store.by_index(index, "x")] == [2]
    assert computed == [1]
