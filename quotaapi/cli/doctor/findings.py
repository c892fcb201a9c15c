"""What a check yields. A check that yields nothing has passed."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final


class Severity(StrEnum):
    """An error means that something is broken. A warning is a risk that you may have accepted."""

    ERROR = "error"
    WARNING = "warning"
    SKIPPED = "skipped"


@dataclass(frozen=True)
class Finding:
    """A problem and its remedy. `reason` identifies the kind of problem, like the reason of a condition.

    `commands` are the shell commands that belong to the remedy. They contain no placeholders.
    Only `remedy` is printed on several lines, so pass any text that it quotes through `one_line`.
    """

    severity: Severity
    reason: str
    problem: str
    remedy: str = ""
    commands: Sequence[str] = ()


def error(reason: str, problem: str, remedy: str, *commands: str) -> Finding:
    return Finding(Severity.ERROR, reason, problem, remedy, commands)


def warning(reason: str, problem: str, remedy: str, *commands: str) -> Finding:
    return Finding(Severity.WARNING, reason, problem, remedy, commands)


def skipped(why: str) -> Finding:
    """Returns the finding for a check that couldn't be made."""
    return Finding(Severity.SKIPPED, "Skipped", why)


NEEDS_API: Final = skipped("The API is unavailable.")
NEEDS_WEBHOOK: Final = skipped("The webhook isn't active.")

EXEMPTION_GUIDE: Final = 'docs/tasks/meter.md, "Exempt quotaapi from policy engines"'
MANUAL_METER_GUIDE: Final = 'docs/tasks/register.md, "Count pods"'
POLICY_GUIDE: Final = 'docs/reference/security.md, "The deletion policy"'

TAKING_EFFECT: Final = "MeterTakingEffect"
"""The reason of the warning about Meters that will soon be ready without any help."""
