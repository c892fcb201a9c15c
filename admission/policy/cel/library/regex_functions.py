"""Regular expression functions. They use RE2, which has the same syntax as Go and never backtracks.

A search takes at most `n * m` steps, where `n` is the text's length in bytes and `m` is the number of
instructions in the compiled pattern. If a pattern is a string literal, it is compiled together with the CEL
expression. Any other pattern may come from a client, so the cost of compiling it is charged
to the evaluation.
"""

import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

import re2

from admission.policy.cel.datatypes import NO_OVERLOAD, EvaluationError
from admission.policy.cel.evaluation import CostLimitExceeded, Frame
from admission.policy.cel.library.overloads import Overload

_REPETITION: Final = re.compile(r"\{(?:[0-9]+,)?([0-9]{1,4}),?\}")
_UNICODE_CLASS: Final = re.compile(r"\\[pP]")
_FOLDS_CASE: Final = re.compile(r"\(\?[msU]*i")
_WIDE_RANGE: Final = re.compile(r"-(?:\\x|[^\x00-\x7f])")
_COMPUTED_PATTERN_BYTES: Final = 12 * 1024
_LARGEST_PATTERN_COST: Final = 6000
"""The cost of compiling the largest pattern that an expression may build at run time.

Such a pattern must fit in _COMPUTED_PATTERN_BYTES, which is about 1,000 RE2 instructions. Compile time can be
quadratic in the number of instructions.
"""
_MAX_PARSING_COST: Final = 10_000
"""The maximum cost of parsing one pattern. Parsing needs its own limit, because it is a single call that may
block other threads, and RE2's memory limit doesn't apply to it.
"""


class Regex:
    type_name = "string"

    def __init__(self, pattern: object, max_bytes: int = 512 * 1024) -> None:
        """Compiles the pattern. Raises EvaluationError if it is invalid."""
        if not isinstance(pattern, str):
            raise EvaluationError(NO_OVERLOAD)
        options = re2.Options()
        options.log_errors = False
        options.never_capture = True
        options.max_mem = max_bytes
        try:
            self._compiled = re2.compile(pattern.encode(), options)
        except re2.error as error:
            problem = error.args[0].decode(errors="replace")
            raise EvaluationError(f"error parsing regexp: {problem:.320}") from None
        # Reading the size forces RE2 to compile the reverse program now. Otherwise a search would compile it
        # later without being charged.
        self.size: int = max(self._compiled.programsize, self._compiled.reverseprogramsize)
        self._groups: int = self._compiled.groups  # Named groups capture despite the option.

    def find_all(self, frame: Frame, text: str) -> Iterator[str]:
        """Yields all matches in the text. As in Go, an empty match directly after another match is skipped."""
        frame.charge(len(text) // 32)
        data = text.encode()
        position = 0
        previous_end = -1
        while position <= len(data):
            steps = (len(data) - position + 1) * self.size * (1 + self._groups // 8)
            frame.charge(60 + steps // 12)
            if (match := self._compiled.search(data, position)) is None:
                return
            start, end = match.span()
            inside_character = start < len(data) and 0x80 <= data[start] < 0xC0
            if end != previous_end and not inside_character:
                yield data[start:end].decode()
            position = max(end, start + 1)
            previous_end = end


def _expansion_cost(pattern: str) -> int:
    """Returns the cost of expanding a pattern's repetitions and character classes.

    RE2 expands them before it applies its memory limit, so that limit doesn't protect us from this work.
    """
    classes = len(_UNICODE_CLASS.findall(pattern))
    if _FOLDS_CASE.search(pattern):
        classes += len(_WIDE_RANGE.findall(pattern))
    return 2500 * classes + 3 * sum(map(int, _REPETITION.findall(pattern)))


def _regex(frame: Frame, pattern: Regex | str) -> Regex:
    if isinstance(pattern, Regex):
        return pattern
    if isinstance(paid := frame.patterns.get(pattern), Regex):
        return paid
    cost = 200 + 8 * len(pattern)
    if cost > _MAX_PARSING_COST or (cost := cost + _expansion_cost(pattern)) > _MAX_PARSING_COST:
        raise CostLimitExceeded
    frame.charge(cost + _LARGEST_PATTERN_COST)
    regex = Regex(pattern, _COMPUTED_PATTERN_BYTES)
    frame.patterns[pattern] = regex
    frame.left += max(_LARGEST_PATTERN_COST - 6 * regex.size, 0)  # Refund the overestimate.
    return regex


def _find_all(frame: Frame, text: str, pattern: Regex | str, limit: int = -1) -> list[str]:
    return list(islice(_regex(frame, pattern).find_all(frame, text), None if limit < 0 else limit))


def _find(frame: Frame, text: str, pattern: Regex | str) -> str:
    return next(_regex(frame, pattern).find_all(frame, text), "")


def _matches(frame: Frame, text: str, pattern: Regex | str) -> bool:
    return next(_regex(frame, pattern).find_all(frame, text), None) is not None


OVERLOADS: Final = tuple(
    overload
    for pattern in (Regex, str)
    for overload in (
        Overload("matches", (str, pattern), _matches, metered=True),
        Overload(".matches", (str, pattern), _matches, metered=True),
        Overload(".find", (str, pattern), _find, metered=True),
        Overload(".findAll", (str, pattern), _find_all, metered=True),
        Overload(".findAll", (str, pattern, int), _find_all, 4, metered=True),
    )
)

NAMES: Final = frozenset(overload.name for overload in OVERLOADS)
"""The functions whose second parameter is a pattern."""
