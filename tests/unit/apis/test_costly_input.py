"""Input that is made to be slow costs about as much as harmless input of its size, or meets a limit."""

from contextlib import suppress
from functools import partial
from typing import Any

import pytest

from apis.group import GARDEN_V1BETA1
from apis.meta.encoding.codec import DecodeError, decode_json, decode_yaml, encode, encode_pretty, encode_yaml
from apis.meta.field_errors import FieldError
from apis.meta.patch.strategic_merge import merge_object
from apis.meta.schema.object_meta import OBJECT_META, validate_object_meta
from apis.meta.schema.scalar_validation import scalar_check
from apis.meta.schema.structural import Format, String
from apis.meta.types import names
from apis.meta.types.quantity import nanos_of
from apis.meta.types.selectors import LabelSelector
from apis.meta.types.times import parse_duration
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.negotiation import clauses
from quotaapi.apiserver.endpoints.request.query import create_options
from quotaapi.apiserver.observability.audit.event import source_ips
from tests.helpers.pace import times_longer
from tests.helpers.status_errors import raises_status

LONG = "a" * 100_000
REPEATED_KEYS = b"{" + b"a," * 5000 + b"}"
QUOTAS = "/apis/garden.sapcloud.io/v1beta1/quotas"
TARGET = partial(request_info.parse, "GET", served=GARDEN_V1BETA1)

# The parser, costly input, harmless input, and the greatest ratio of their CPU times.
PAIRS: dict[str, Any] = {
    "trailing blanks": (LabelSelector.parse, "a" + " " * 4000, " " * 4000 + "a", 100),
    "duration terms": (parse_duration, "1111s" * 10 + "x", "1111s" * 10, 100),
    "duration digits": (parse_duration, "0" * 4000, "0" * 4000 + "s", 100),
    "escaped path": (TARGET, "/%" * 30_000, "/a" * 30_000, 10),
    "escaped parameters": (TARGET, f"{QUOTAS}?{'%&' * 30_000}", f"{QUOTAS}?{'%&' * 100}", 20),
    "quantity": (nanos_of, "1" * 255 + "x", "x" * 256, 100),
    "YAML digits": (decode_yaml, b"1" * 300_000 + b"x", b"1" * 300_000, 5),
    "YAML duplicates": (decode_yaml, b"- " * 220 + REPEATED_KEYS, REPEATED_KEYS, 5),
}


@pytest.mark.parametrize("name", PAIRS)
def test_costly_input_takes_about_as_long_as_harmless_input(name: str) -> None:
    parse, costly, harmless, most = PAIRS[name]

    def attempt(text: str | bytes) -> None:
        with suppress(ValueError):
            parse(text)

    assert times_longer(lambda: attempt(costly), lambda: attempt(harmless)) < most


def test_a_long_field_manager_gets_one_error() -> None:
    with raises_status(422, causes=[("fieldManager", "FieldValueTooLong")]):
        create_options("fieldManager=" + "%01" * 200, "")


@pytest.mark.parametrize("rule", [names.dns1123_label, names.dns1123_subdomain, names.label_key, names.label_value])
def test_a_very_long_name_is_not_matched(rule) -> None:
    (message,) = rule(f"{LONG}!")

    assert "must be no more than" in message


@pytest.mark.parametrize("node", [String(max_length=9, pattern="^b$"), String(format=Format.DATE_TIME)])
def test_a_long_string_gets_one_short_error(node: String) -> None:
    errors: list[FieldError] = []
    check = scalar_check(node)
    assert check is not None
    check(LONG, "", "field", errors)

    (error,) = errors
    assert LONG not in error.message


def test_errors_do_not_repeat_the_long_name_of_the_first_controller() -> None:
    owner = {"apiVersion": "v1", "kind": "K", "name": "b", "uid": "u", "controller": True}
    metadata = {"name": "a", "ownerReferences": [owner | {"name": LONG}, owner]}

    (error,) = validate_object_meta(metadata, namespaced=False)

    assert LONG not in error.message


@pytest.mark.parametrize(("decode", "form"), [(decode_json, b'{"%s":{"b":1,"b":1}}'), (decode_yaml, b"? %s\n: {b, b}")])
def test_the_path_of_a_duplicate_field_is_cut(decode, form: bytes) -> None:
    (path,) = decode(form % LONG.encode()).duplicates

    assert len(path) < 2000


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_tag_directives_are_limited(encoding: str) -> None:
    def document(count: int, prefix: int) -> bytes:
        directives = "".join(f"%TAG !{index}! {'p' * prefix}\n" for index in range(count))
        return f"{directives}--- a".encode(encoding)

    assert decode_yaml(document(100, 256)).value == "a"
    for refused in (document(101, 1), document(1, 257)):
        with pytest.raises(DecodeError, match="%TAG"):
            decode_yaml(refused)


def test_merges_into_one_list_item_are_limited() -> None:
    def owners(count: int) -> dict[str, Any]:
        return {"ownerReferences": [{"uid": "u"}] * count}

    assert merge_object(owners(1), owners(16), OBJECT_META) == owners(1)
    with raises_status(400, 16, "uid"):
        merge_object(owners(1), owners(17), OBJECT_META)


def test_only_the_first_alternatives_of_accept_are_read() -> None:
    assert clauses("a," * 100 + "b") == clauses("a") * 100


def test_only_the_last_forwarded_addresses_are_read() -> None:
    assert source_ips({"X-Forwarded-For": "::1" + ",::2" * 100}, None) == ["::2"] * 100


@pytest.mark.parametrize("write", [encode_pretty, encode_yaml])
@pytest.mark.parametrize("depth", [15, 200])
@pytest.mark.parametrize("value", [[0] * 5000, "a\n" * 5000], ids=["items", "lines"])
def test_indentation_does_not_multiply_the_size_of_a_response(write, depth: int, value) -> None:
    for _ in range(depth):
        value = {"a": value}

    text = write(value)

    assert len(text) < 4 * len(encode(value))
    assert decode_yaml(text).value == value
