"""Tests share code only through `tests/helpers`, so that any test file can be changed or moved on its own."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SOURCES = sorted((ROOT / "tests").rglob("*.py"))

SUITES = (
    "tests.conformance.admission",
    "tests.conformance.api",
    "tests.conformance.audit",
    "tests.conformance.stored_formats",
    "tests.faults.fuzz",
    "tests.faults",
    "tests.node",
)
"""The packages that keep private machinery beside their tests."""


def imported_names(path: Path) -> Iterator[str]:
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert not node.level, f"{path} has a relative import"
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def may_import(importer: str, name: str) -> bool:
    if not name.startswith("tests.") or name.startswith("tests.helpers."):
        return True
    if any(part == "conftest" or part.startswith("test_") for part in name.split(".")):
        return False
    owners = [suite for suite in SUITES if name.startswith(f"{suite}.")]
    return bool(owners) and all(importer.startswith(f"{suite}.") for suite in owners)


def test_tests_import_only_helpers_and_the_machinery_of_their_own_suite() -> None:
    forbidden = [
        f"{path} imports {name}"
        for path in SOURCES
        for name in imported_names(path)
        if not may_import(".".join(path.relative_to(ROOT).with_suffix("").parts), name)
    ]

    assert forbidden == [], "move what is shared to tests/helpers"


@pytest.mark.parametrize(
    ("importer", "name"),
    [
        ("tests.node.test_a", "tests.node.test_b.create"),
        ("tests.node.test_a", "tests.node.conftest"),
        ("tests.helpers.waiting", "tests.node.node.Node"),
        ("tests.unit.test_a", "tests.unit.utilities.create"),
    ],
)
def test_a_forbidden_import_is_recognized(importer: str, name: str) -> None:
    assert not may_import(importer, name)


def test_each_folder_says_what_belongs_in_it() -> None:
    """The subfolders of `unit` and `property` need no description, since they are named after what they test."""
    exempt = {ROOT / "tests" / "unit", ROOT / "tests" / "property"}
    folders = {path.parent for path in SOURCES if exempt.isdisjoint(path.parent.parents)}
    described = {
        path.parent for path in SOURCES if path.name == "__init__.py" and ast.get_docstring(ast.parse(path.read_text()))
    }

    assert folders - described == set(), "add an __init__.py with a docstring"
