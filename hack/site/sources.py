"""Prepares the repository's Markdown for Sphinx: `python -m hack.site.sources FOLDER SOURCE_URL`.

The pages are written to be read in the repository, so they contain no markup for Sphinx. Their copies keep their
paths and line numbers, and differ in these ways:

* A `README.md` becomes the `index.md` of its folder.
* A link to anything but a page or a picture leads to the repository. Sphinx would offer the file as a download.
* The sidebar is derived from docs/README.md, whose subsections become pages of their own. Sphinx warns about any page
  that isn't listed there.
* The pages of the kinds and commands are generated below fields.md and commands.md. A clone doesn't have them, so a
  link names one in its title: `[its fields](fields.md "Quota")`.
* The tables of the metrics are generated at the end of metrics.md.
"""

import posixpath
import re
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from apis.garden.v1beta1.register import API_GROUP
from hack.site.commands import command_pages
from hack.site.fields import kind_pages
from hack.site.metrics import metric_tables

ROOT: Final = Path(__file__).resolve().parents[2]

_PAGES: Final = ("*.md", "docs/**/*.md", "hack/helm-chart/README.md")
_PICTURES: Final = ("docs/**/*.svg", "docs/**/*.webp")
_LINK: Final = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?P<path>[\w./-]+)(?P<rest>[# ][^)]*|)\)")
_FIELDS: Final = "docs/reference/fields.md"
_COMMANDS: Final = "docs/reference/commands.md"
_METRICS: Final = "docs/reference/metrics.md"
_NOT_SEARCHED: Final = "---\nnosearch: true\n---\n"


def write_sources(root: Path, output: Path, source_url: str) -> None:
    """Writes the site's pages and pictures to `output`. Without a `source_url`, links to other files become text."""
    pictures = _find(root, _PICTURES)
    originals = {name: (root / name).read_text(encoding="utf-8") for name in _find(root, _PAGES)}
    for parent, generated in ((_FIELDS, kind_pages(API_GROUP)), (_COMMANDS, command_pages())):
        children = {_generated_path(parent, title): text for title, text in generated.items()}
        originals[parent] += _toctree([f"/{name}" for name in children], ":titlesonly:")
        originals |= children
    originals[_METRICS] += metric_tables()
    included = {*originals, *pictures}
    pages = {
        _site_path(name): _with_site_links(root, name, text, included, source_url) for name, text in originals.items()
    }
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


def _generated_path(parent: str, title: str) -> str:
    return f"{parent.removesuffix('.md')}/{_slug(title)}.md"


def _slug(title: str) -> str:
    return "-".join(re.findall("[a-z]+", title.lower()))


def _with_site_links(root: Path, page: str, text: str, included: set[str], source_url: str) -> str:
    """Returns a page's text, in which links within the site begin with a slash."""

    def rewrite(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link["path"]))
        if target in (_FIELDS, _COMMANDS) and link["rest"].startswith(" "):
            return f"[{link['text']}](/{_generated_path(target, link['rest'])})"
        for name in (target, f"{target}/README.md"):
            if name in included:
                return f"[{link['text']}](/{_site_path(name)}{link['rest']})"
        if not (root / target).exists():
            return link[0]  # Sphinx reports it, unless it is code.
        if not source_url:
            return link["text"]
        return f"[{link['text']}]({source_url.rstrip('/')}/{target}{link['rest']})"

    return _LINK.sub(rewrite, text)


def _with_navigation(pages: dict[str, str]) -> dict[str, str]:
    pages = dict(pages)
    contents = _site_path("docs/README.md")
    introduction, chapters = _split(pages[contents], "##")
    pages[contents] = _NOT_SEARCHED + pages[contents]
    pages["index.md"] += _toctree([*_linked_pages(introduction), f"All pages </{contents}>"], ":hidden:")
    for caption, chapter in chapters.items():
        ungrouped, groups = _split(chapter, "###")
        entries = _linked_pages(ungrouped)
        for title, text in groups.items():
            name = f"docs/{_slug(title)}.md"
            pages[name] = f"{_NOT_SEARCHED}# {title}\n{text}{_toctree(_linked_pages(text), ':hidden:')}"
            entries.append(f"/{name}")
        pages["index.md"] += _toctree(entries, ":hidden:", f":caption: {caption}")
    return pages


def _split(text: str, marker: str) -> tuple[str, dict[str, str]]:
    """Splits a text at the headings of one level. Returns what precedes them, and each section by its heading."""
    before, *parts = re.split(f"^{marker} (.*)", text, flags=re.MULTILINE)
    return before, dict(zip(parts[::2], parts[1::2], strict=True))


def _linked_pages(text: str) -> list[str]:
    return [link["path"] for link in _LINK.finditer(text) if not link["rest"]]


def _toctree(entries: Iterable[str], *options: str) -> str:
    return "\n".join(["", "```{toctree}", *options, "", *entries, "```", ""])


if __name__ == "__main__":
    _, folder, url = sys.argv
    write_sources(ROOT, Path(folder), url)
