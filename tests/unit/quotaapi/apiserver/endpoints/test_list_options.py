"""The parameters of lists and watches."""

import pytest

from apis.garden.v1beta1.register import CLOUD_PROFILE, QUOTA
from apis.meta.errors import StatusError
from apis.meta.field_errors import MAX_ERRORS
from quotaapi.apiserver.endpoints.request.list_options import list_query, watch_query
from tests.helpers.facts import mentions


def refusal_of(call, text: str) -> StatusError:
    with pytest.raises(StatusError) as caught:
        call(QUOTA, text)
    return caught.value


def test_a_list_without_parameters_is_consistent_and_complete() -> None:
    query = list_query(QUOTA, "")

    assert (query.resource_version, query.limit, query.labels.empty, query.fields.empty) == (None, 0, True, True)


def test_a_list_takes_selectors_limit_and_version() -> None:
    query = list_query(
        QUOTA,
        "labelSelector=a%3Db&fieldSelector=metadata.name%3Dx&limit=5&resourceVersion=7&resourceVersionMatch=Exact",
    )

    assert query.labels.matches({"a": "b"})
    assert query.fields.exact("metadata.name") == "x"
    assert (query.limit, query.resource_version, query.match) == (5, 7, "Exact")


def test_a_negative_limit_is_none() -> None:
    assert list_query(QUOTA, "limit=-1").limit == 0


@pytest.mark.parametrize(
    "text",
    [
        "limit=x",
        "labelSelector=a%20b%20c",
        "fieldSelector=spec.bogus%3D1",
        "resourceVersion=nope",
        "continue=token&resourceVersion=7",
        "limit=",
        *(f"timeoutSeconds={text}" for text in ("", "abc", "1.5", "9" * 20)),
    ],
)
def test_a_list_with_a_malformed_parameter_is_a_400(text) -> None:
    assert refusal_of(list_query, text).code == 400


@pytest.mark.parametrize(
    "text",
    [
        *(f"timeoutSeconds={text}" for text in ("", "abc", "1.5", "9" * 20)),
        *("limit=", "limit=x", "resourceVersion=nope", "labelSelector=((", "fieldSelector=a%3Db"),
    ],
)
def test_a_watch_with_a_malformed_parameter_is_a_400(text) -> None:
    assert refusal_of(watch_query, f"watch=1&{text}").code == 400


@pytest.mark.parametrize("read", [list_query, watch_query])
def test_cluster_scoped_kinds_have_no_namespace_selector(read) -> None:
    with pytest.raises(StatusError) as caught:
        read(CLOUD_PROFILE, "fieldSelector=metadata.namespace%3Dx")

    assert (caught.value.code, caught.value.message) == (400, "field label not supported: metadata.namespace")
    read(QUOTA, "fieldSelector=metadata.namespace%3Dx")


def test_a_continued_list_may_say_version_zero() -> None:
    assert list_query(QUOTA, "continue=token&resourceVersion=0").continue_token == "token"


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        ("resourceVersionMatch=Exact", ["resourceVersionMatch"]),
        ("resourceVersionMatch=Exact&resourceVersion=0", ["resourceVersionMatch"]),
        ("resourceVersionMatch=Bogus&resourceVersion=1", ["resourceVersionMatch"]),
        ("sendInitialEvents=true", ["sendInitialEvents"]),
    ],
)
def test_a_list_with_parameters_that_do_not_go_together_is_a_422(text, fields) -> None:
    refusal = refusal_of(list_query, text)

    assert refusal.code == 422
    assert [cause["field"] for cause in (refusal.details or {})["causes"]] == fields


@pytest.mark.parametrize(
    "text",
    [
        "watch=1&sendInitialEvents=true",
        "watch=1&sendInitialEvents=true&resourceVersionMatch=Exact",
        "watch=1&resourceVersionMatch=NotOlderThan",
        "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&continue=x",
        "watch=1&continue=x",
    ],
)
def test_a_watch_with_parameters_that_do_not_go_together_is_a_422(text) -> None:
    assert refusal_of(watch_query, text).code == 422


def test_a_watch_takes_bookmarks_time_and_initial_events() -> None:
    wanted = watch_query(
        QUOTA,
        "watch=1&allowWatchBookmarks=true&timeoutSeconds=7"
        "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&resourceVersion=9",
    )

    assert (wanted.bookmarks, wanted.timeout_seconds, wanted.initial_events) == (True, 7, True)
    assert wanted.query.resource_version == 9


def test_a_selector_reports_a_bounded_number_of_invalid_values() -> None:
    values = ",".join(f"-{number}" for number in range(3 * MAX_ERRORS))

    refusal = refusal_of(list_query, f"labelSelector=k in ({values})")

    assert refusal.status()["message"].count("Invalid value") == MAX_ERRORS


@pytest.mark.parametrize("parse", [list_query, watch_query])
@pytest.mark.parametrize(("name", "start"), [("labelSelector", "a"), ("fieldSelector", "metadata.name=")])
def test_a_selector_has_at_most_8_kib(parse, name: str, start: str) -> None:
    longest = start.ljust(8192)
    parse(QUOTA, f"{name}={longest}")

    refusal = refusal_of(parse, f"{name}={longest} ")

    assert refusal.code == 400
    assert mentions(refusal.message, name, 8193, 8192)
