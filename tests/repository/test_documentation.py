"""The files, sections and examples that documentation, code and tests refer to exist."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

import apis
from tests.helpers.documented import CODE_BLOCK, PAGES, example

ROOT = Path(apis.__file__).parent.parent
PACKAGES = ("apis", "admission", "storage", "quotaapi", "tests", "hack", "docs")

_LINK = re.compile(r"\]\((?!https?:|#)([^)#\s]+)")
_SECTION_LINK = re.compile(r"\]\(((?!https?:)[^)#\s]+\.md|)#([^)\s]+)\)")
_PATH = re.compile(rf"(?<![\w./-])(?:{'|'.join(PACKAGES)})/[\w./-]*\w")
_MENTION = re.compile(r'(?<![\w./-])(docs/[\w/-]+\.md)(?:, \\?"([^"\\]+)\\?")?')
_MARKER = re.compile(r"^ *<!-- test: (\S+) -->$", re.MULTILINE)

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def anchor(heading: str) -> str:
    """Returns the fragment that GitHub gives a heading."""
    return re.sub(r"\s", "-", re.sub(r"[^\w\s-]", "", heading.lower()))


@cache
def anchors(page: Path) -> set[str]:
    prose = CODE_BLOCK.sub("", page.read_text())
    return set(map(anchor, re.findall(r"^#+ (.*)", prose, re.MULTILINE)))


@cache
def sources() -> dict[Path, str]:
    """Returns the text of all code, scripts and manifests."""
    return {
        path: path.read_text(errors="replace")
        for package in PACKAGES
        for path in (ROOT / package).rglob("*")
        if path.suffix in ("", ".py", ".yaml", ".txt", ".html") and path.is_file()
    }


def examples_asked_for(source: str) -> Iterator[tuple[str, str]]:
    """Yields page and name of each call of `example` whose arguments are constants."""
    constants = dict(re.findall(r'^(\w+)\b.* = "([^"]+\.md)"', source, re.MULTILINE))
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Name("example"), [page, ast.Constant(str(name))]):
                if isinstance(page, ast.Constant):
                    yield str(page.value), name
                elif isinstance(page, ast.Name) and page.id in constants:
                    yield constants[page.id], name


@each_page
def test_links_and_paths_of_the_documentation_exist(page: Path) -> None:
    text = page.read_text()
    linked = {link: page.parent / link for link in _LINK.findall(text)}
    named = {path: ROOT / path for path in _PATH.findall(text)}

    missing = [name for name, path in (linked | named).items() if not path.exists()]

    assert missing == []


@each_page
def test_the_sections_that_are_linked_exist(page: Path) -> None:
    missing = [
        f"{target}#{fragment}"
        for target, fragment in _SECTION_LINK.findall(page.read_text())
        if fragment not in anchors(page.parent / target if target else page)
    ]

    assert missing == []


@each_page
def test_code_blocks_are_fenced_and_name_their_language(page: Path) -> None:
    text = page.read_text()

    assert all(language for language, _ in CODE_BLOCK.findall(text))
    assert re.findall(r"\n\n {4,}\S.*", CODE_BLOCK.sub("code", text)) == []


def test_every_documented_helm_command_passes_a_values_file_and_only_sets_temporary_values() -> None:
    text = "".join(page.read_text() for page in PAGES).replace("\\\n", "")
    commands = re.findall(r"helm (?:install|upgrade)(?: --install)? quotaapi .*", text)

    assert [command for command in commands if " -f " not in command or "reuse-values" in command] == []
    assert set(re.findall(r"--set\S* ([^=]+)", " ".join(commands))) == {"importMode", "meter.enabled", "replicas"}


def test_the_pages_and_sections_that_code_and_messages_name_exist() -> None:
    missing = [
        (path.name, page, heading)
        for path, text in sources().items()
        for page, heading in _MENTION.findall(text)
        if not (ROOT / page).exists() or (heading[:1].isupper() and anchor(heading) not in anchors(ROOT / page))
    ]

    assert missing == []


def test_each_requirement_names_a_module_and_a_test_that_exist() -> None:
    lines = (ROOT / "docs/requirements.md").read_text().splitlines()
    rows = [line for line in lines if line.startswith("|") and not line.startswith(("| Requirement", "| ---"))]

    assert rows
    for row in rows:
        found = re.search(r'\(\.\./(\S+)\) \| \S+\(\.\./(tests/\S+) "(test_\w+)"\)', row)
        assert found, row
        module, test_file, test = found.groups()
        assert (ROOT / module).is_file()
        assert f"def {test}(" in sources()[ROOT / test_file], test


def test_the_examples_that_tests_ask_for_exist() -> None:
    """Finds a missing example without running its test, which may need a cluster."""
    asked = {
        pair
        for text in sources().values()
        if re.search(r"^from tests\.helpers\.documented import", text, re.MULTILINE)
        for pair in examples_asked_for(text)
    }

    assert ("README.md", "two-commands") in asked
    for page, name in asked:
        example(page, name)


@each_page
def test_each_example_is_named_by_a_test_that_reads_its_page(page: Path) -> None:
    """Finds an example that has moved to another page, also if its test computes the name."""
    name = str(page.relative_to(ROOT))
    tests = {path: text for path, text in sources().items() if path.is_relative_to(ROOT / "tests")}
    readers = [path for path, text in tests.items() if name in text]
    modules = [".".join(path.relative_to(ROOT).with_suffix("").parts) for path in readers]
    theirs = "".join(
        text
        for path, text in tests.items()
        if path in readers or any(f"from {module} import" in text for module in modules)
    ).replace("'", '"')

    unread = [
        marker
        for marker in _MARKER.findall(page.read_text())
        if f'"{marker}"' not in theirs and f'"{marker.rpartition("-")[0]}-{{' not in theirs
    ]

    assert unread == []
