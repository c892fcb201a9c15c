"""Documentation names files: each of them has to exist."""

import re
from pathlib import Path

import pytest

import apis

ROOT = Path(apis.__file__).parent.parent
PAGES = sorted(
    path
    for pattern in ("*.md", "docs/**/*.md", "hack/**/*.md", "tests/**/*.md")
    for path in ROOT.glob(pattern)
)
PACKAGES = ("apis", "admission", "storage", "quotaapi", "tests", "hack", "docs")

_LINK = re.compile(r"\]\((?!https?:|#)([^)#\s]+)")
_PATH = re.compile(rf"(?<![\w./-])(?:{'|'.join(PACKAGES)})/[\w./-]*\w")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_and_paths_of_the_documentation_exist(page: Path) -> None:
    text = page.read_text()
    linked = {link: page.parent / link for link in _LINK.findall(text)}
    named = {path: ROOT / path for path in _PATH.findall(text)}

    missing = [name for name, path in (linked | named).items() if not path.exists()]

    assert missing == []
