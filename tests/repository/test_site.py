"""The documentation's site is self-contained, and its search finds the guides.

`DOCS_SITE` names the folder that `hack/docs` has built. The tests don't build it, because that installs Sphinx.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from hack.site.sources import write_sources
from tests.helpers.ui.browser import Browser, chromium

SOURCE = "https://git.example.com/main"


@pytest.fixture(scope="module")
def site() -> Path:
    if not (folder := os.environ.get("DOCS_SITE")):
        pytest.skip("run hack/docs, and set DOCS_SITE=build/site")
    return Path(folder).resolve()


@pytest.fixture(scope="module")
def browser(site: Path) -> Iterator[Browser]:
    with chromium() as running:
        yield running


@pytest.mark.parametrize(
    ("link", "source_url", "expected"),
    [
        ("[a](../README.md#limits)", SOURCE, "[a](/index.md#limits)"),
        ("[a](decisions)", SOURCE, "[a](/docs/decisions/index.md)"),
        ('[a](../main.py "title")', SOURCE, f'[a]({SOURCE}/main.py "title")'),
        ("[a](../main.py)", "", "a"),
        ("[a](../missing.py)", SOURCE, "[a](../missing.py)"),
    ],
)
def test_a_link_leads_to_the_site_or_the_repository(link: str, source_url: str, expected: str, tmp_path: Path) -> None:
    docs = tmp_path / "docs"
    (docs / "decisions").mkdir(parents=True)
    for name in ("README.md", "main.py", "docs/README.md", "docs/decisions/README.md"):
        (tmp_path / name).write_text("# Title\n\nText.\n")
    (docs / "page.md").write_text(link)

    write_sources(tmp_path, tmp_path / "output", source_url)

    assert (tmp_path / "output/docs/page.md").read_text() == expected


def test_the_pages_only_load_files_of_the_site_and_offer_no_downloads(site: Path) -> None:
    loaded = {
        page.parent / address
        for page in site.rglob("*.html")
        for address in re.findall(r'<(?:script|img|link)\b[^>]* (?:src|href)="([^"?#]+)', page.read_text())
    }

    assert "concepts.svg" in {path.name for path in loaded}
    assert [path for path in loaded if not path.exists()] == []
    assert not (site / "_downloads").exists()


@pytest.mark.parametrize(("word", "guide"), [("restore", "backup"), ("budget", "budgets"), ("APIService", "register")])
def test_a_search_finds_the_guide_first_and_decisions_last(site: Path, browser: Browser, word: str, guide: str) -> None:
    browser.open(f"{site.as_uri()}/search.html?q={word}")
    browser.sees("Search finished", "#search-results")

    found = browser.run("return [...document.querySelectorAll('.search li > a')].map((link) => link.href)")

    assert f"{site.as_uri()}/docs/tasks/{guide}.html" in found[:3]
    folders = re.findall("/docs/(tasks|decisions)/", " ".join(found))
    assert "tasks" not in folders[folders.index("decisions") :]
