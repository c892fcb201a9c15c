"""Events as a watcher with a selector sees them."""

from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.register import QUOTA
from apis.meta.encoding import codec
from apis.meta.storage.record import Record, encode_body
from apis.meta.table import IncludeObject
from quotaapi.apiserver.endpoints.request.negotiation import Representation, Shape
from quotaapi.apiserver.endpoints.response.transform import Tables
from quotaapi.apiserver.endpoints.watch.encoder import LineCache, WatchEncoder, event_type, visible_changes
from storage.interface import Event, Facts, Predicate

IN = Facts(labels={"on": "1"})
OUT = Facts(labels={"on": "0"})


def selected(facts: Facts) -> bool:
    return facts.labels.get("on") == "1"


def a_record(revision: int, **metadata: object) -> Record:
    body = encode_body(
        {
            "apiVersion": "garden.sapcloud.io/v1beta1",
            "kind": "Quota",
            "metadata": {"name": "a", "namespace": "ns", **metadata},
            "spec": {"scope": "project"},
        }
    )
    return Record("ns/a", revision, 0, body)


def line_of(encoder: WatchEncoder, event: Event, predicate: Predicate | None) -> bytes:
    return b"".join(encoder.encode(visible_changes([event], predicate)))


def plain() -> WatchEncoder:
    return WatchEncoder(QUOTA, Representation(), None, "", LineCache())


def partial(cache: LineCache) -> WatchEncoder:
    shape = Representation(shape=Shape.METADATA)
    return WatchEncoder(QUOTA, shape, None, "PartialObjectMetadata/v1", cache)


@pytest.mark.parametrize(
    ("previous", "facts", "expected"),
    [
        (None, IN, "ADDED"),
        (OUT, IN, "ADDED"),
        (IN, IN, "MODIFIED"),
        (IN, OUT, "DELETED"),
        (IN, None, "DELETED"),
        (None, OUT, ""),
        (OUT, OUT, ""),
        (OUT, None, ""),
    ],
)
def test_an_event_is_what_it_is_to_the_selection(previous, facts, expected) -> None:
    assert event_type(Event(a_record(5), facts, previous), selected) == expected


@pytest.mark.parametrize(
    ("previous", "facts", "expected"), [(None, OUT, "ADDED"), (OUT, IN, "MODIFIED"), (OUT, None, "DELETED")]
)
def test_without_a_selector_every_event_counts(previous, facts, expected) -> None:
    assert event_type(Event(a_record(5), facts, previous), None) == expected


def test_an_object_that_leaves_the_selection_is_shown_as_it_was_in_it_with_the_new_version() -> None:
    before = a_record(4, labels={"on": "1"})
    after = a_record(5, labels={"on": "0"})
    event = Event(after, OUT, IN, previous_record=before)

    line = codec.decode_json(line_of(plain(), event, selected)).value

    assert line["object"]["metadata"]["labels"] == {"on": "1"}
    assert line["object"]["metadata"]["resourceVersion"] == "5000"


def test_a_stored_object_is_not_copied_for_a_watcher() -> None:
    record = a_record(5, annotations={"text": "x" * 100_000})

    largest = max(plain().encode([("ADDED", record)]), key=len)

    assert memoryview(largest).obj is record.body


def test_watchers_of_one_form_share_the_lines_that_needed_decoding() -> None:
    event = Event(a_record(5), IN, None)
    cache = LineCache()

    first = line_of(partial(cache), event, None)
    second = line_of(partial(cache), event, None)

    assert first is second


def test_a_row_shows_the_age_at_the_time_when_it_is_sent() -> None:
    created = datetime(2026, 1, 1, tzinfo=UTC)
    now = created + timedelta(seconds=10)
    tables = Tables(QUOTA, "v1", IncludeObject.NONE, lambda: now)
    shape = Representation(shape=Shape.TABLE)
    encoder = WatchEncoder(QUOTA, shape, tables, "Table/v1/None", LineCache())
    event = Event(a_record(5, creationTimestamp="2026-01-01T00:00:00Z"), IN, None)
    encoder.bookmark(4999)  # takes the columns

    first = line_of(encoder, event, None)
    second = line_of(encoder, event, None)
    now = created + timedelta(hours=3)
    later = line_of(encoder, event, None)

    assert first is second
    assert [_cells(line)[-1] for line in (first, later)] == ["10s", "3h"]


def _cells(line: bytes) -> list[object]:
    cells: list[object] = codec.decode_json(line).value["object"]["rows"][0]["cells"]
    return cells


def test_only_uncached_lines_need_decoding() -> None:
    event = Event(a_record(5), IN, None)
    encoder = partial(LineCache())

    assert plain().bytes_to_decode([("ADDED", event.record)]) == 0
    assert encoder.bytes_to_decode([("ADDED", event.record)] * 2) == 2 * len(event.record.body)
    line_of(encoder, event, None)
    assert encoder.bytes_to_decode([("ADDED", event.record)]) == 0


def test_a_line_is_not_taken_for_that_of_another_history() -> None:
    encoder = partial(LineCache())
    line_of(encoder, Event(a_record(5, labels={"on": "1"}), IN, None), None)

    line = line_of(encoder, Event(a_record(5, labels={"on": "0"}), OUT, None), None)

    assert codec.decode_json(line).value["object"]["metadata"]["labels"] == {"on": "0"}


def test_the_cache_is_bounded_and_passes_over_what_is_larger_than_itself() -> None:
    record = a_record(5)
    cache = LineCache(max_bytes=2 * len(a_record(5).body))

    cache.put("form", "ADDED", record, b"line")
    cache.put("form", "MODIFIED", record, b"x" * 10_000)
    assert cache.get("form", "ADDED", record) == b"line"
    cache.put("form", "DELETED", record, b"line")

    assert cache.get("form", "MODIFIED", record) is None
    assert cache.get("form", "ADDED", record) is None


def test_partial_metadata_has_no_spec() -> None:
    event = Event(a_record(5), IN, None)

    line = codec.decode_json(line_of(partial(LineCache()), event, None)).value

    assert line["object"]["kind"] == "PartialObjectMetadata"
    assert "spec" not in line["object"]


def test_the_bookmark_that_ends_the_initial_events_says_so() -> None:
    line = codec.decode_json(plain().bookmark(7999, ends_initial_events=True)).value

    assert line == {
        "type": "BOOKMARK",
        "object": {
            "kind": "Quota",
            "apiVersion": "garden.sapcloud.io/v1beta1",
            "metadata": {"resourceVersion": "7999", "annotations": {"k8s.io/initial-events-end": "true"}},
        },
    }
