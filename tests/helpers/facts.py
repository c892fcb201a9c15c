"""Checks the facts in a message, such as names, numbers and commands, without depending on its sentences."""

import re

_START = r"(?<![\w./-])(?<!\d[,:])"
_END = r"(?![\w/-]|\.\w|[,:]\d)"


def mentions(text: str, *facts: object) -> bool:
    """Returns whether the text contains all the facts, in any order.

    Part of a longer name or number doesn't count. For example, `requests.cpu=15` mentions neither `cpu` nor 5.
    """
    assert facts
    return all(re.search(_START + re.escape(str(fact)) + _END, text) for fact in facts)


def numbers_in(text: str) -> list[str]:
    """Returns the numbers in a text as they are written, in order.

    Digits in names, dates, times and quantities such as `8Gi` are left out.
    """
    return re.findall(_START + r"\d+(?:[.,]\d+)*" + _END, text)
