"""The documentation's site is complete, self-contained and readable, and its search finds the answers.

`DOCS_SITE` names the folder that `hack/docs` has built. The tests don't build it, because that installs Sphinx.
"""

import os
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest

from apis.garden.v1beta1.register import API_GROUP, QUOTA
from apis.meta.metrics import DECLARED
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, ListOf, Struct
from hack.site import sources
from hack.site.markup import prose
from hack.site.metrics import declarations
from hack.site.sources import ROOT, write_sources
from quotaapi.cli.doctor import command as doctor
from quotaapi.cli.parser import CommandParser
from tests.helpers.facts import mentions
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
        running.emulate(width=1280)
        yield running


def search(site: Path, browser: Browser, query: str) -> list[str]:
    """Returns the addresses of the first three results, relative to the site."""
    browser.open(f"{site.as_uri()}/search.html?q={quote(query)}")
    browser.sees("results for", "#search-results")
    found = browser.run("return [...document.querySelectorAll('.search a')].map((link) => link.getAttribute('href'))")
    return list(found[:3])


@pytest.mark.parametrize(
    ("link", "source_url", "expected"),
    [
        ("[a](../README.md#limits)", SOURCE, "[a](/index.md#limits)"),
        ("[a](model)", SOURCE, "[a](/docs/model/index.md)"),
        ('[a](../main.py "title")', SOURCE, f'[a]({SOURCE}/main.py "title")'),
        ('[a](reference/fields.md "Quota")', SOURCE, "[a](/docs/reference/fields/quota.md)"),
        ("[a](../main.py)", "", "a"),
        ("[a](../missing.py)", SOURCE, "[a](../missing.py)"),
    ],
)
def test_a_link_leads_to_the_site_or_the_repository(link: str, source_url: str, expected: str, tmp_path: Path) -> None:
    docs = tmp_path / "docs"
    pages = ("README.md", "model/README.md", "reference/fields.md", "reference/commands.md", "reference/metrics.md")
    for name in ("README.md", "main.py", *(f"docs/{page}" for page in pages)):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("# Title\n\nText.\n")
    (docs / "page.md").write_text(link)

    write_sources(tmp_path, tmp_path / "output", source_url)

    assert (tmp_path / "output/docs/page.md").read_text() == expected


def test_a_new_field_appears_without_an_edit_to_the_docs(tmp_path: Path, monkeypatch) -> None:
    seats = Integer(doc="The number of seats.", default=17, maximum=93)
    declared = QUOTA.schema.declaration
    fields = {**declared.fields, "rooms": ListOf(items=Struct(fields={"seats": seats}))}
    quota = replace(QUOTA, schema=Schema(replace(declared, fields=fields)))
    monkeypatch.setattr(sources, "API_GROUP", replace(API_GROUP, resources=[quota]))

    write_sources(ROOT, tmp_path, "")

    (entry,) = re.findall(r"`rooms\[\]\.seats`.*\n.*", (tmp_path / "docs/reference" / "fields/quota.md").read_text())
    assert mentions(entry, "integer", seats.doc, 17, 93)


def test_a_new_flag_appears_without_an_edit_to_the_docs(tmp_path: Path, monkeypatch) -> None:
    def add_flag(parser: CommandParser) -> None:
        parser.add_argument("--seats", metavar="N", default=17, help="the number of seats (default %(default)s)")

    monkeypatch.setattr(doctor, "add_connection_flags", add_flag)

    write_sources(ROOT, tmp_path, "")

    page = (tmp_path / "docs/reference" / "commands/quotaapi-doctor.md").read_text()
    assert "`--seats N`\n: The number of seats (default 17)." in page


def test_a_new_metric_appears_without_an_edit_to_the_docs(tmp_path: Path, monkeypatch) -> None:
    seats = replace(declarations()[0], name="quotaapi_seats", text="The number of seats.")
    monkeypatch.setitem(DECLARED, seats.name, seats)

    write_sources(ROOT, tmp_path, "")

    page = (tmp_path / "docs/reference/metrics.md").read_text()
    assert "| `quotaapi_seats` | The number of seats. |" in page
    assert sorted(re.findall(r"^\| `(\w+)`", page, re.MULTILINE)) == sorted(DECLARED)


def test_a_description_is_not_mistaken_for_markup() -> None:
    assert prose("storage.<class>, * or `<a> --b`; see --keep") == r"storage.\<class>, \* or `<a> --b`; see `--keep`"


def test_the_pages_only_load_files_of_the_site_and_offer_no_downloads(site: Path) -> None:
    loaded = {
        page.parent / address
        for page in site.rglob("*.html")
        for address in re.findall(r'<(?:script|img|link)\b[^>]* (?:src|href)="([^"?#]+)', page.read_text())
    }

    assert "concepts.svg" in {path.name for path in loaded}
    assert [path for path in loaded if not path.exists()] == []
    assert not (site / "_downloads").exists()


@pytest.mark.timeout(600)
def test_no_table_or_example_is_wider_than_its_column(site: Path, browser: Browser) -> None:
    script = """return [...document.querySelectorAll("html, .table-wrapper, pre")]
        .filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.innerText.slice(0, 60))"""
    pages = [page for page in site.rglob("*.html") if "<table" in page.read_text()]
    too_wide = []
    for page in pages:
        browser.open(page.as_uri())
        too_wide += [(page.name, text) for text in browser.run(script)]

    assert pages
    assert too_wide == []


def test_the_copy_button_takes_the_commands_without_prompts_and_output(site: Path, browser: Browser) -> None:
    browser.open((site / "docs/concepts.html").as_uri())
    browser.until(lambda: browser.texts(".copybtn"), "copy button")

    copied = browser.run("""let copied;
        document.execCommand = () => (copied = document.querySelector("textarea").value);
        document.querySelector(".highlight-console .copybtn").click();
        return copied""")

    assert copied.strip() == "kubectl apply -f pod.yaml"


@pytest.mark.parametrize(
    ("query", "guide"),
    [
        ("restore", "backup"),
        ("budget", "budgets"),
        ("APIService", "register"),
        ("chargeback", "bill"),
        ("SSO", "ui"),
        ("high availability", "chart"),
        ("How do I export last month's costs to a spreadsheet?", "bill"),
        ("Why was my pod rejected?", "request-quota"),
        ("exceeded quota", "request-quota"),
        ("gpu limit", "quotas"),
        ("Can I borrow GPUs from another team?", "quotas"),
        ("How do I force a recount?", "troubleshooting"),
    ],
)
def test_a_search_finds_the_guide_before_any_decision(site: Path, browser: Browser, query: str, guide: str) -> None:
    found = " ".join(search(site, browser, query))

    assert f"docs/tasks/{guide}.html" in found.partition("docs/decisions.html")[0]


def test_a_pages_best_section_does_not_hide_its_second_best(site: Path, browser: Browser) -> None:
    found = search(site, browser, "What happens to a shared quota when one cluster is unreachable?")

    assert "docs/tasks/clusters.html#if-a-member-can-t-reach-the-hub" in found


@pytest.mark.parametrize(
    ("name", "page"),
    [
        ("warnAtPercent", "docs/reference/fields/quota"),
        ("spec.budget.period", "docs/reference/fields/quota"),
        ("--watch-cache-size", "docs/reference/commands/quotaapi-serve"),
        ("--to", "docs/reference/commands/kubectl-quota-report"),
        ("etcd.quotaGiB", "hack/helm-chart/index"),
        ("quotaapi_quota_refusals_total", "docs/reference/metrics"),
    ],
)
def test_a_name_leads_straight_to_its_entry(site: Path, browser: Browser, name: str, page: str) -> None:
    first, *_ = search(site, browser, name)
    browser.open(f"{site.as_uri()}/{first}")

    assert first.startswith(f"{page}.html#")
    assert name in browser.text(":target")
