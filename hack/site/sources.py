"""Prepares the repository's Markdown for Sphinx: `python -m hack.site.sources FOLDER SOURCE_URL`.

The pages are written to be read in the repository, so they contain no markup for Sphinx. Their copies keep their
paths and line numbers, and differ in three ways:

* A `README.md` becomes the `index.md` of its folder.
* A link to anything but a page or a picture leads to the repository. Sphinx would offer the file as a download.
* The sidebar is derived from docs/README.md, whose sections become pages of their own. Sphinx warns about any page
  that isn't listed there.
"""

import posixpath
import re
import shutil
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[2]

_PAGES: Final = ("*.md", "docs/**/*.md", "hack/helm-chart/README.md")
_PICTURES: Final = ("docs/**/*.svg", "docs/**/*.webp")
_LINK: Final = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?P<path>[\w./-]+)(?P<rest>[# ][^)]*|)\)")
_NOT_SEARCHED: Final = "---\nnosearch: true\n---\n"


def write_sources(root: Path, output: Path, source_url: str) -> None:
    """Writes the site's pages and pictures to `output`. Without a `source_url`, links to other files become text."""
    pictures = _find(root, _PICTURES)
    originals = _find(root, _PAGES)
    included = {*originals, *pictures}
    pages = {_site_path(name): _with_site_links(root, name, included, source_url) for name in originals}
    for name, text in _with_navigation(pages).items():
        (output / name).parent.mkdir(parents=True, exist_ok=True)
        (output / name).write_text(text, encoding="utf-8")
    for name in pictures:
        (output / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(root / name, output / name)


def _find(root: Path, patterns: Iterable[str]) -> list[str]:
    return [path.relative_to(root).as_posix() for pattern in patterns for path in root.glob(pattern)]


def _site_path(name: str) -> str:
    return name.replace("README.md", "index.md")


def _with_site_links(root: Path, page: str, included: set[str], source_url: str) -> str:
    """Returns a page's text, in which links within the site begin with a slash."""

    def rewrite(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link["path"]))
        for name in (target, f"{target}/README.md"):
            if name in included:
                return f"[{link['text']}](/{_site_path(name)}{link['rest']})"
        if not (root / target).exists():
            return link[0]  # Sphinx reports it, unless it is code.
        if not source_url:
            return link["text"]
        return f"[{link['text']}]({source_url.rstrip('/')}/{target}{link['rest']})"

    return _LINK.sub(rewrite, (root / page).read_text(encoding="utf-8"))


def _with_navigation(pages: dict[str, str]) -> dict[str, str]:
    pages = dict(pages)
    contents = _site_path("docs/README.md")
    (_, introduction), *sections = _sections(pages[contents])
    sidebar = _linked_pages(introduction)
    for title, text in sections:
        name = f"docs/{re.sub(r'[^a-z]+', '-', title.lower())}.md"
        pages[name] = f"{_NOT_SEARCHED}# {title}\n{text}{_toctree(_linked_pages(text), ':hidden:')}"
        sidebar.append(f"/{name}")
    pages["index.md"] += _toctree([*sidebar, f"All pages </{contents}>"], ":hidden:")
    pages[_site_path("docs/decisions/README.md")] += _toctree(["*"], ":glob:", ":titlesonly:")
    return pages


def _sections(page: str) -> Iterator[tuple[str, str]]:
    """Yields each heading that has text of its own, with that text."""
    for section in re.split(r"^#+ ", page, flags=re.MULTILINE):
        title, _, text = section.partition("\n")
        if text.strip():
            yield title, text


def _linked_pages(text: str) -> list[str]:
    return [link["path"] for link in _LINK.finditer(text) if not link["rest"]]


def _toctree(entries: Iterable[str], *options: str) -> str:
    return "\n".join(["", "```{toctree}", *options, "", *entries, "```", ""])


if __name__ == "__main__":
    _, folder, url = sys.argv
    write_sources(ROOT, Path(folder), url)
