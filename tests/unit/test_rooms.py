"""Rules about the packages that import contracts cannot express: which words may occur where."""

import re
from collections import Counter
from pathlib import Path

import apis
from apis.group import GROUP

ROOT = Path(apis.__file__).parent.parent
PACKAGES = ("apis", "admission", "storage", "quotaapi")


def test_the_name_of_the_api_group_occurs_only_once() -> None:
    naming = [
        str(path.relative_to(ROOT))
        for package in PACKAGES
        for path in (ROOT / package).rglob("*.py")
        if GROUP in path.read_text()
    ]

    assert naming == ["apis/group.py"]


def test_apis_meta_does_not_mention_any_kind() -> None:
    kinds = re.compile(r"shoot|quota(?!tion|api)|binding|garden|cloudprofile|ledger", re.IGNORECASE)
    found = [
        f"{path.relative_to(ROOT)}: {match.group()}"
        for path in (ROOT / "apis" / "meta").rglob("*.py")
        if (match := kinds.search(path.read_text()))
    ]

    assert found == []


def test_no_name_stands_for_two_modules_or_two_classes() -> None:
    paths = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    names = Counter(path.stem for path in paths)
    for path in paths:
        names.update(re.findall(r"^class ([A-Z]\w*)", path.read_text(), re.MULTILINE))
    same_concept = {"__init__", "command", "interface", "create", "update"}

    assert {name for name, count in names.items() if count > 1} == same_concept
