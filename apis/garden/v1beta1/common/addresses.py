"""Checks the addresses to which alerts are sent."""

import re
from typing import Final

from apis.meta.field_warnings import field_warning

_ONE_ADDRESS: Final = re.compile(r"[\w+-]+([.'][\w+-]+)*@[\w-]+(\.[\w-]+)+|#[\w-]+(\.[\w-]+)*", re.ASCII)


def address_warnings(path: str, address: str) -> list[str]:
    """Returns a warning unless the text is exactly one email address or chat channel.

    It is only a warning, because the routes in Alertmanager decide what an address looks like.
    """
    if _ONE_ADDRESS.fullmatch(address):
        return []
    text = "alerts may not arrive, because this isn't a plain address such as team@example.com or #channel"
    return [field_warning(path, text)]
