"""A browser without scripts and styles, for tests that need no Chromium. It has the methods of `Browser`."""

import re
from collections.abc import Iterator, Mapping
from html import unescape
from html.parser import HTMLParser
from typing import NamedTuple
from urllib.parse import urljoin
from xml.etree.ElementTree import Element, TreeBuilder

from tests.helpers.facts import mentions
from tests.helpers.ui.callouts import ERROR
from tests.helpers.ui.installation import Installation, fetch

_VOID = ("meta", "link", "img", "input", "br", "wbr")
_NOT_SHOWN = ("datalist", "textarea")


class _Parser(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.tree = TreeBuilder()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tree.start(tag, {name: value or "" for name, value in attrs})
        if tag in _VOID:
            self.tree.end(tag)

    def handle_endtag(self, tag: str) -> None:
        self.tree.end(tag)

    def handle_data(self, data: str) -> None:
        self.tree.data(data)


def _texts(element: Element) -> Iterator[str]:
    if element.tag not in _NOT_SHOWN:
        yield element.text or ""
        for child in element:
            yield from _texts(child)
            yield child.tail or ""
        yield "" if element.tag in ("a", "bdi", "time", "wbr") else " "


def text_of(element: Element) -> str:
    """Returns the text that a person sees, with single spaces."""
    return " ".join("".join(_texts(element)).split())


def _matches(element: Element, selector: str) -> bool:
    tag, *classes = selector.split(".")
    if tag.startswith("#"):
        return element.get("id") == tag[1:] and set(classes) <= _classes(element)
    return tag in ("", element.tag) and set(classes) <= _classes(element)


def _classes(element: Element) -> set[str]:
    return set(element.get("class", "").split())


class Tile(NamedTuple):
    """A limit or budget in the view of a namespace. `amount` is its large figure, such as "3 left"."""

    amount: str
    text: str


class Reader:
    """Opens a page as `user`. `clicks` counts the links and buttons that were pressed since."""

    def __init__(self, origin: str, user: str, path: str = "/") -> None:
        self._origin = origin
        self._user = user
        self.url = origin
        self.clicks = 0
        self.cookies: dict[str, str] = {}
        self._load("GET", path)

    def text(self, element_id: str = "main") -> str:
        return text_of(self._by_id(element_id))

    def select(self, selector: str) -> list[Element]:
        """Returns the elements that match a CSS selector, which may use tags, ids, classes and descendants."""
        found = [self.page]
        for step in selector.split():
            inside = (element for parent in found for element in parent.iterfind(".//*"))
            found = [element for element in dict.fromkeys(inside) if _matches(element, step)]
        return found

    def texts(self, selector: str) -> list[str]:
        return [text_of(element) for element in self.select(selector)]

    def shows(self, selector: str, *facts: object) -> None:
        """Asserts that one of the selected elements mentions all the facts."""
        texts = self.texts(selector)
        assert any(mentions(text, *facts) for text in texts), (facts, texts or self.text())

    def tiles(self) -> dict[str, Tile]:
        """Returns the limits and budgets of a namespace by their titles."""
        return {text_of(tile[0]): Tile(text_of(tile[1]), text_of(tile)) for tile in self.select(".remaining li")}

    def fits(self) -> bool:
        """Returns the verdict of "Would it fit?"."""
        return "ok" in _classes(self._by_id("verdict"))

    def error_at(self, label: str) -> str:
        """Returns the error at a field, which must be marked as invalid."""
        field = self.control(label)
        assert field.get("aria-invalid") == "true", self.texts(ERROR)
        hint = self._by_id(field.attrib["aria-describedby"])
        return " ".join(text_of(error) for error in hint if "over" in _classes(error))

    def control(self, name: str) -> Element:
        """Returns the first link, button or field with that text or label. A metric's tooltip counts too."""
        for element in self.page.iter():
            if element.tag == "input" and element.get("aria-label") == name:
                return element
            if element.tag == "label" and name in (text_of(element), *(child.get("title") for child in element)):
                return self._by_id(element.attrib["for"])
            if element.tag in ("a", "button") and name in (text_of(element), element.get("aria-label")):
                return element
        raise AssertionError(f"no control {name!r} at {self.url}:\n{self.text()}")

    def open(self, path: str) -> None:
        """Goes to an address, and begins to count clicks again."""
        self._load("GET", path)
        self.clicks = 0

    def rows(self) -> list[dict[str, str]]:
        """Returns the rows of the first sortable table, by the headings of the columns."""
        table = next(table for table in self.page.iter("table") if table.get("class") == "sortable")
        headings, *rows = table.iter("tr")
        names = [text_of(cell[0] if len(cell) else cell) for cell in headings]
        return [dict(zip(names, map(text_of, row), strict=True)) for row in rows]

    def count(self) -> int:
        """Returns the number in the first table's heading, which covers all of its pages."""
        badge = next(span for span in self.page.iter("span") if span.get("class") == "badge amount")
        return int(text_of(badge).split()[0].replace(",", ""))

    def hint(self, label: str) -> str:
        """Returns the text below a field, which begins with its errors."""
        return self.text(self.control(label).attrib["aria-describedby"])

    def choices(self, label: str) -> list[str]:
        """Returns the values that a field offers or suggests."""
        field = self.control(label)
        options = self._by_id(field.attrib["list"]) if "list" in field.attrib else field
        return [option.attrib["value"] for option in options.iter("option") if option.attrib["value"]]

    def fill(self, fields: Mapping[str, str]) -> None:
        """Types or chooses values. A checkbox is ticked by any text, and cleared by none."""
        for label, text in fields.items():
            field = self.control(label)
            assert field.tag != "select" or text in ("", *self.choices(label))
            field.set("typed", text)

    def press(self, name: str) -> None:
        control = self.control(name)
        self.clicks += 1
        if control.tag == "a":
            self._load("GET", control.attrib["href"])
            return
        form = next(form for form in self.page.iter("form") if control in form.iter())
        fields = [element for element in form.iter() if element.tag in ("input", "select", "textarea")]
        values = {
            field.attrib["name"]: value
            for field in (*fields, control)
            if "name" in field.attrib and (value := _value(field)) is not None
        }
        self._load(form.get("method", "GET").upper(), form.get("action", ""), values)

    def submit(self, form: Mapping[str, str]) -> None:
        """Posts values to the current address by their field names, even if the page doesn't offer them."""
        self._load("POST", "", form)

    def _load(self, method: str, address: str, form: Mapping[str, str] | None = None) -> None:
        sent = {"data" if method == "POST" else "params": form}
        url = urljoin(self.url, address)
        headers = {"Origin": self._origin}
        answer = fetch(method, url, self._user, headers=headers, cookies=self.cookies, **sent)
        self.cookies |= {cookie.name: cookie.value or "" for cookie in answer.cookies}
        self.url = answer.url
        self.status = answer.status_code
        if answer.is_redirect:
            self._load("GET", answer.headers["Location"])
            return
        parser = _Parser()
        parser.feed(answer.text)
        self.page = parser.tree.close()

    def _by_id(self, element_id: str) -> Element:
        return next(element for element in self.page.iter() if element.get("id") == element_id)


def crawl(site: Installation, user: str, *start: str) -> dict[str, str]:
    """All pages to which links lead. None may be refused. Links that only sort or page are not followed."""
    pages: dict[str, str] = {}
    found = set(start)
    while found:
        path = found.pop()
        answer = fetch("GET", site.url + path, user)
        if answer.status_code == 303 and path.startswith("/?namespace="):
            # Another team's start page leads to its namespace.
            answer = fetch("GET", site.url + answer.headers["Location"], user)
        assert answer.status_code == 200, (path, answer.text)
        pages[path] = answer.text
        # Links that sort, filter or export a table lead to the same view.
        links = map(unescape, re.findall(r'(?:<a [^>]*href|action)="(/[^"#]*)', answer.text))
        found |= {link for link in links if not re.search("-sort=|export=|type=", link)} - set(pages)
    return pages


def _value(field: Element) -> str | None:
    if field.get("type") == "checkbox":
        return "on" if field.get("typed", "checked" in field.attrib) else None
    if field.tag == "select" and "typed" not in field.attrib:
        options = list(field.iter("option"))
        return next((option for option in options if "selected" in option.attrib), options[0]).attrib["value"]
    return field.get("typed", (field.text or "") if field.tag == "textarea" else field.get("value", ""))
