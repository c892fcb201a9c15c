"""Chooses every kind of view in the web UI, and the plugin's reading commands, for three of the company's users."""

from collections.abc import Iterator, Sequence

from hack.bench.browser import links
from hack.bench.company import FIRST_TEAM
from hack.bench.company_cluster import DEPARTMENT_ADMIN, TEAM_MEMBER
from hack.bench.registered_cluster import ADMINISTRATOR, Person
from hack.bench.report import Table
from hack.bench.servers import BenchError
from hack.bench.site import Site
from hack.bench.views import Views

_COMMANDS = ("show", "top", "top --by=workload", "refusals", "requests", "expiring", "report")


def tables(sites: Sequence[Site], month: str, rounds: int, *, only: Sequence[str]) -> Iterator[Table]:
    """Measures all views, or `only` those of the administrator."""
    views = Views(sites, rounds)
    if only:
        views.measure(ADMINISTRATOR, only)
        return views.tables()
    views.measure(ADMINISTRATOR, _views(ADMINISTRATOR, month), _administrators_links)
    for person in (DEPARTMENT_ADMIN, TEAM_MEMBER):
        views.measure(person, _views(person, month), links)
    return views.tables()


def _administrators_links(path: str, page: str) -> Iterator[str]:
    if path == "/" and not ("team-" in page and 'id="capacity"' in page):
        raise BenchError("the overview lacks the teams or the cluster's capacity")
    return links(path, page)


def _views(person: Person, month: str) -> list[str]:
    """Returns the pages from which a user's links are followed, and their commands."""
    # The links only lead to the groupings of the current month, which may have just begun.
    bills = [f"/bill?month={month}{grouping}" for grouping in ("", "&by=item", "&by=workload")]
    pages = [*bills, "/search?q=team-0"]
    place = f"-n {person.home}" if person.home else "-A"
    commands = [f"{command} {place}" for command in (f"report --month={month}", *_COMMANDS)]
    if person.home:
        return [f"/?namespace={person.home}", *pages, *commands]
    pages = ["/", f"/quotas/{FIRST_TEAM}", "/quotas/platform/company", *pages]
    return [*pages, *commands, f"show {FIRST_TEAM}", "show platform/company", "suggest"]
