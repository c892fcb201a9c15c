"""The two formats of the log."""

import logging
import sys

from apis.meta.encoding.codec import decode_json
from quotaapi.cli.log_format import formatter


def record(message: str, **fields: object) -> logging.LogRecord:
    made = logging.LogRecord("quotaapi.http", logging.INFO, "", 0, message, (), None)
    made.created = 1796094286.082
    made.fields = fields
    return made


def test_text_has_the_fields_after_the_message_and_no_forged_line() -> None:
    line = formatter("text").format(record("HTTP", user='a"\nb\udcff', resp=200))

    assert line == ('2026-12-01T03:04:46.082Z I quotaapi.http: HTTP user="a\\"\\nb?" resp=200')


def test_a_message_cannot_forge_a_line_or_control_a_terminal() -> None:
    line = formatter("text").format(record("no such key: é\n2026 I forged\r\x1b[2J\x9b"))

    assert line.endswith("no such key: é\n\t2026 I forged\\r\\x1b[2J\\x9b")


def test_json_is_one_object_per_line() -> None:
    line = formatter("json").format(record("a\nb", user="ann", resp=200))

    assert "\n" not in line
    assert decode_json(line.encode()).value == {
        "ts": "2026-12-01T03:04:46.082Z",
        "level": "info",
        "logger": "quotaapi.http",
        "msg": "a\nb",
        "user": "ann",
        "resp": 200,
    }


def test_both_have_the_stack_trace_of_an_exception() -> None:
    failed = record("failed")
    try:
        int("the cause")
    except ValueError:
        failed.exc_info = sys.exc_info()

    assert "ValueError: invalid literal" in formatter("text").format(failed)
    found = decode_json(formatter("json").format(failed).encode()).value
    assert "ValueError: invalid literal" in found["stacktrace"]
