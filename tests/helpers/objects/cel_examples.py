"""Loads the CEL expressions in cel_examples.txt with their expected outcomes: true, false, error or invalid."""

from pathlib import Path

_SECTIONS = Path(__file__).with_suffix(".txt").read_text("utf-8").split("\n== ")[1:]

OUTCOMES = {
    expression: outcome for outcome, *expressions in map(str.splitlines, _SECTIONS) for expression in expressions
}
