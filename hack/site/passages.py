"""A Sphinx extension that splits the pages into the *passages* that static/search.js searches.

A passage is either the text under one heading, or an *entry*, which describes one name. Entries are the items of
definition lists (fields and flags), and the table rows that begin with a name (Helm values, metrics and alerts).
Each entry gets an anchor, so that a search result can lead straight to it. The text of the links to a passage
is searched too, because it often describes the subject in other words.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any
from urllib.parse import urldefrag, urljoin

from bs4 import BeautifulSoup, Tag
from sphinx.application import Sphinx

from apis.meta.encoding.codec import encode

Passage = dict[str, Any]

_NAME = re.compile(r"[\w./-]+")
_BREAK = re.compile(r"(?<=[_./,=])(?=[^_./,=])")
_MAX_UNBROKEN = 24


def setup(app: Sphinx) -> None:
    passages: list[Passage] = []
    links: dict[tuple[str, str], set[str]] = defaultdict(set)

    def process_page(_app: Sphinx, page: str, _template: str, context: dict[str, Any], doctree: object) -> None:
        if doctree is None or "nosearch" in app.env.metadata[page]:
            return
        body = BeautifulSoup(context["body"], "html.parser")
        _add_anchors(body)
        _allow_line_breaks(body)
        context["body"] = str(body)
        for link in body.select("p a.internal"):
            links[urldefrag(urljoin(f"{page}.html", link["href"]))].add(_text(link).lower())
        passages.extend(_take_passages(page, body))

    def write_index(_app: Sphinx, _error: Exception | None) -> None:
        for passage in passages:
            passage["links"] = " ".join(sorted(links[f"{passage['page']}.html", passage["anchor"]]))
        # Unlike a JSON file, a script also loads if the site is opened from a folder. It replaces Sphinx's own index.
        (app.outdir / "searchindex.js").write_bytes(b"const PASSAGES = %b;\n" % encode(passages))

    app.connect("html-page-context", process_page)
    app.connect("build-finished", write_index)


def _entries(body: Tag) -> Iterator[tuple[Tag, list[str]]]:
    """Yields the element at which each entry begins, and the entry's names, such as `-f` and `--filename`."""
    for term in body.find_all("dt"):
        yield term, [name.split()[0] for name in _text(term.code or term).split(", ")]
    for row in body.select("tbody tr"):
        names = [_text(code) for code in row.td.find_all("code")]
        if names and _text(row.td) == ", ".join(names) and all(map(_NAME.fullmatch, names)):
            yield row, names


def _add_anchors(body: BeautifulSoup) -> None:
    taken = {element["id"] for element in body.find_all(id=True)}
    for element, names in _entries(body):
        anchor = "-".join(re.findall(r"\w+", names[-1]))
        while anchor in taken:
            anchor += "-"
        taken.add(anchor)
        element["id"] = anchor
        if element.name == "dt":
            link = {"class": "headerlink", "href": f"#{anchor}", "title": "Link to this entry"}
            element.append(body.new_tag("a", attrs=link, string="¶"))


def _allow_line_breaks(body: BeautifulSoup) -> None:
    """Lets long names in tables wrap after their punctuation. With CSS, they could only wrap at any letter."""
    for word in body.select("td code .pre"):
        if len(word.text) > _MAX_UNBROKEN:
            word.string, *parts = _BREAK.split(word.text)
            for part in parts:
                word.extend([body.new_tag("wbr"), part])


def _take_passages(page: str, body: Tag) -> Iterator[Passage]:
    """Yields a page's passages, and empties `body` as it goes."""
    for navigation in body.select(".headerlink, .toctree-wrapper, #what-s-next"):
        navigation.decompose()
    place = {"page": page, "title": _text(body.h1)}
    for element, names in list(_entries(body)):
        parts = [element.find_next_sibling("dd")] if element.name == "dt" else element.find_all("td")[1:]
        text = " ".join(_text(part.extract()) for part in parts)
        yield place | {"anchor": element.extract()["id"], "heading": ", ".join(names), "text": text, "names": names}
    for section in reversed(body.find_all("section")):
        heading = section.extract().find(re.compile(r"h\d")).extract()
        anchor = "" if heading.name == "h1" else section["id"]
        yield place | {"anchor": anchor, "heading": _text(heading), "text": _text(section)}


def _text(element: Tag) -> str:
    return " ".join(element.text.split())
