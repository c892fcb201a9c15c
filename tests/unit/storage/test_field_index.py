"""A list with a field selector only has to look at the objects in that field's index."""

from storage.cache.watch_cache import WatchCache
from tests.helpers.etcd.storage_kit import EXTRACTS, SHOOTS, a_record, shoot_key


def test_a_required_field_narrows_the_entries_if_it_has_an_index() -> None:
    cache = WatchCache(EXTRACTS, window=10)
    keys = [shoot_key(str(number)) for number in range(10)]
    cache.load(1, [a_record(key, 1, binding="rare" if key in keys[3:5] else "common") for key in keys])

    def found(start_after: str, field: str, prefix: str = SHOOTS) -> list[str]:
        return [entry.record.key for entry in cache.entries(prefix, start_after, (field, "rare"))]

    assert found("", "binding") == keys[3:5]
    assert found(keys[3], "binding") == [keys[4]]
    assert found("", "unindexed") == keys
    assert found("", "binding", f"{SHOOTS}elsewhere/") == []
