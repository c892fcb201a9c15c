"""Extracts examples from the documentation, so that tests can run them."""

import re
import textwrap
from collections.abc import Iterator

from tests.helpers.server.process import ROOT

PAGES = sorted(
    path for pattern in ("*.md", "docs/**/*.md", "hack/**/*.md", "tests/**/*.md") for path in ROOT.glob(pattern)
)
CODE_BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
"""Matches a fenced code block. The groups are its language and its content."""


def example(page: str, name: str) -> str:
    """Returns the content of the fenced code block that follows the comment `<!-- test: NAME -->`.

    `page` is relative to the repository. The block may be indented, as it is in a list.
    """
    pattern = rf"^( *)<!-- test: {re.escape(name)} -->\n\n\1```\w+\n(.*?)^\1```$"
    found = re.findall(pattern, (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    assert len(found) == 1, f"{page} has {len(found)} examples that are marked {name}"
    _, block = found[0]
    return textwrap.dedent(block)


def steps_in(session: str) -> Iterator[tuple[str, str]]:
    """Yields each command of a documented session, and the output that is shown for it."""
    for text in session.replace("\\\n", "").split("$ ")[1:]:
        command, _, shown = text.partition("\n")
        yield command, shown.strip()
