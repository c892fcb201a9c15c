"""Explains two common mistakes with curl, for which kube-apiserver's error messages are cryptic."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from apis.meta import errors

_FILE_NAME: Final = re.compile(rb"[\w ./~\\-]{1,1024}\.(?:ya?ml|json)|-")
_JOINED_LINES: Final = re.compile(rb"(?:#|---(?! )|\w{1,64}:)[^\r\n]*+")
"""Matches a single line that begins like YAML in block style, in which no object fits on one line."""


@contextmanager
def curl_advice(body: bytes) -> Iterator[None]:
    """Appends advice to a 400 error from the block, if the request's body shows one of the mistakes."""
    try:
        yield
    except errors.StatusError as error:
        if error.code == 400 and (advice := _advice(body)):
            advised = errors.bad_request(f"{error.message}. {advice}")
            advised.log_message = error.log_message
            raise advised from None
        raise


def _advice(body: bytes) -> str:
    if _FILE_NAME.fullmatch(body):
        return "The body looks like a file name. To send a file with curl, put @ before its name: --data-binary @FILE"
    if b"kind:" in body and _JOINED_LINES.fullmatch(body):
        return "The body looks like YAML without its line breaks, which curl's -d removes. Use --data-binary @FILE"
    return ""
