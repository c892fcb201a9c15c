"""The result of each check, and of all of them together."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from apis.meta.abridging import abridged

MAX_NAMED: Final = 10
"""The maximum number of problems that a message lists. It also limits the namespaces in a suggested command."""


class Verdict(NamedTuple):
    """The status, reason and message of a quota's `Enforced` condition."""

    status: str
    reason: str
    message: str


def combined(problems: Sequence[Verdict]) -> Verdict:
    """Returns the first problem's status and reason, with a message that also covers the others."""
    messages = abridged([problem.message for problem in problems], MAX_NAMED)
    return problems[0]._replace(message="; ".join(messages))
