"""Formats the log either as lines of text or as one JSON object per line. All times are in UTC.

A message can have structured fields (`extra={"fields": {...}}`). In the text format, they follow the message
as `key=value`.
"""

import logging
import sys
from datetime import UTC, datetime
from typing import Any, Final

from apis.meta.encoding import codec

_log = logging.getLogger(__name__)

_LEVELS: Final = {"CRITICAL": "fatal", "ERROR": "error", "WARNING": "warning", "INFO": "info"}


def set_up_logging(format_name: str, level: int | str) -> None:
    """Sends the log to standard error, and routes Python's warnings and uncaught exceptions through it."""
    handler = logging.StreamHandler()
    handler.setFormatter(formatter(format_name))
    logging.basicConfig(level=level, handlers=[handler])
    logging.captureWarnings(capture=True)
    sys.excepthook = lambda _type, error, _traceback: _log.critical("crashed", exc_info=error)
    sys.unraisablehook = lambda ignored: _log.error(
        "%s", ignored.err_msg or "exception ignored", exc_info=ignored.exc_value
    )


def formatter(name: str) -> logging.Formatter:
    """Returns the formatter for `--logging-format`."""
    return JsonFormatter() if name == "json" else TextFormatter()


class TextFormatter(logging.Formatter):
    """Writes lines like `2026-12-01T03:04:46.082Z I quotaapi.http: HTTP verb="LIST" resp=200`."""

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802 -- logging's
        fields = "".join(f" {key}={_quoted(value)}" for key, value in _fields(record).items())
        level = record.levelname[:1]
        return f"{_time(record)} {level} {record.name}: {_escaped(record.message)}{fields}"


class JsonFormatter(logging.Formatter):
    """Formats a log record as a JSON object.

    The object contains `ts`, `level`, `logger`, `msg`, the message's fields and, for an exception,
    `stacktrace`.
    """

    def format(self, record: logging.LogRecord) -> str:
        line: dict[str, Any] = {
            "ts": _time(record),
            "level": _LEVELS.get(record.levelname, "debug"),
            "logger": record.name,
            "msg": _clean(record.getMessage()),
        }
        line.update((key, _json_value(value)) for key, value in _fields(record).items())
        if record.exc_info:
            line["stacktrace"] = _clean(self.formatException(record.exc_info))
        return codec.encode(line).decode()


def _time(record: logging.LogRecord) -> str:
    """Returns the record's time in RFC 3339, with milliseconds."""
    return f"{datetime.fromtimestamp(record.created, UTC).isoformat(timespec='milliseconds')[:23]}Z"


def _fields(record: logging.LogRecord) -> dict[str, Any]:
    found: dict[str, Any] = getattr(record, "fields", {})
    return found


def _escaped(message: str) -> str:
    """Escapes the control characters in a message, and indents every line after the first.

    Otherwise, a message that includes a client's input could look like several log entries.
    """
    if message.isprintable():
        return message
    shown = (char if char.isprintable() or char in "\n\t" else repr(char)[1:-1] for char in message)
    return "".join(shown).replace("\n", "\n\t")


def _quoted(value: Any) -> str:
    """Returns a value as JSON, so that a client cannot forge log lines."""
    return codec.encode(_json_value(value)).decode()


def _json_value(value: Any) -> Any:
    return _clean(value) if isinstance(value, str) else value


def _clean(text: str) -> str:
    """Replaces bytes that are not UTF-8, which arrive as lone surrogates."""
    return text.encode(errors="replace").decode()
