"""The `--history` benchmark, which varies a company's size and age.

It measures how the cost of reads and background work grows with them.
"""

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from hack.bench import company_views, month_end, past_days
from hack.bench.company import FIRST_TEAM, FIRST_TEAM_PATH, Company
from hack.bench.company_site import CompanySite
from hack.bench.report import Table, say
from hack.bench.servers import BenchError
from hack.bench.workloads import API_VERSION

_SMALLER_BY = 4
_TEAM_REPORTS = 20
"""A team's report is repeated this often, because a single one takes only about one tick of the CPU time clock."""

Figures = Mapping[str, Sequence[float]]


class SizeAndAge:
    """Runs the `--history` benchmark.

    The company is measured with and without `days` of history, and at a quarter of its size. If there is another
    checkout, the benchmark instead compares their reports and their sizes, with the same history.
    """

    def __init__(
        self, checkout: Path, other: Path | None, company: Company, days: int, rounds: int, *, only_views: Sequence[str]
    ) -> None:
        self._only_views = only_views
        self._checkout = checkout
        self._other = other
        self._company = company
        self._days = days
        self._rounds = rounds
        self._today = datetime.now(UTC).date()
        self._end_of_last_month = self._today - timedelta(self._today.day)

    def tables(self) -> Iterator[Table]:
        """Runs all measurements. Raises BenchError if a report is incomplete or a verification fails.

        The installations run concurrently to save time, wherever only their CPU time is compared.
        """
        return self._by_size_and_age() if self._other is None else self._against(self._other)

    def _against(self, other: Path) -> Iterator[Table]:
        names = ("this checkout", "other checkout")
        with ExitStack() as ours, ExitStack() as theirs, ThreadPoolExecutor() as threads:
            sites = list(threads.map(self._aged_site, names, (self._checkout, other), (ours, theirs)))
            yield from self._reports(sites)

    def _aged_site(self, name: str, checkout: Path, running: ExitStack) -> CompanySite:
        site = CompanySite(name, checkout, self._company, running)
        self._add_history(site)
        return site

    def _by_size_and_age(self) -> Iterator[Table]:
        company = self._company
        smaller = replace(company, namespaces=company.namespaces // _SMALLER_BY, quotas=company.quotas // _SMALLER_BY)
        with ThreadPoolExecutor() as threads, ExitStack() as running:
            small = threads.submit(self._of_smaller_company, smaller)
            small.add_done_callback(_say_if_failed)
            site = CompanySite("this checkout", self._checkout, company, running)
            _take_figures(site)
            young = self._background_work(site)
            young_sizes = _sizes(site)
            self._add_history(site)
            old = self._background_work(site)
            ages = (f"{self._days} days of history", "no history")
            yield _table("CPU time, ms", ages, old, young)
            large = self._team_reports(site)
            yield _table("size", ages, _sizes(site), young_sizes)
            sizes = [f"{size.namespaces:,} namespaces" for size in (company, smaller)]
            yield _table("CPU time, ms", sizes, large, small.result())
            yield from self._reports([site])

    def _of_smaller_company(self, company: Company) -> Figures:
        with ExitStack() as running:
            site = CompanySite("smaller company", self._checkout, company, running)
            _take_figures(site)
            self._add_history(site)
            return self._team_reports(site)

    def _add_history(self, site: CompanySite) -> None:
        say(f"{site.name}: storing {self._days} days of history")
        quotas = site.request("GET", f"/apis/{API_VERSION}/quotas")["items"]
        every_metadata = (quota["metadata"] for quota in quotas)
        uids = {f"{metadata['namespace']}/{metadata['name']}": metadata["uid"] for metadata in every_metadata}
        with site.stopped():
            past_days.store(site.etcd, site.company, uids, self._today, self._days)
            past_days.store_workloads(site.etcd, site.company, self._today, self._days)
            site.defragment()

    def _background_work(self, site: CompanySite) -> dict[str, list[float]]:
        for _ in range(self._rounds):
            site.measure_start()
            site.measure_verify()
            site.measure_selector_edit()
            site.measure_resync()
        return _take_figures(site)

    def _reports(self, sites: Sequence[CompanySite]) -> Iterator[Table]:
        with ThreadPoolExecutor() as threads:
            list(threads.map(CompanySite.join_cluster, sites))
        month = f"{self._end_of_last_month:%Y-%m}"
        yield from company_views.tables(sites, month, self._rounds, only=self._only_views)
        yield _table("size after all views", [site.name for site in sites], *map(_sizes, sites))
        if not self._only_views:
            yield month_end.table(sites, f"from={month}-01&to={self._end_of_last_month}", self._rounds)

    def _team_reports(self, site: CompanySite) -> dict[str, list[float]]:
        """Measures reading one team's bill for last month.

        The bill is read both as the quota's owner would read it, and as the finance department would.
        """
        period = f"from={self._end_of_last_month.replace(day=1)}&to={self._end_of_last_month}"
        paths = {
            "a team's bill": f"{FIRST_TEAM_PATH}/bill?{period}",
            "the bill, for one team": f"/apis/{API_VERSION}/bills?quota={FIRST_TEAM}&{period}",
        }
        for _ in range(self._rounds):
            for operation, path in paths.items():
                with site.measured(operation, _TEAM_REPORTS):
                    for _ in range(_TEAM_REPORTS):
                        answer = site.request("GET", path)
                        if not answer["items"][0]["rows"]:
                            raise BenchError(f"{path} has no rows")
        return _take_figures(site)


def _say_if_failed(future: Future[Figures]) -> None:
    """Prints a background task's error immediately, because its result won't be collected until minutes later."""
    if error := future.exception():
        say(f"one installation has failed: {error!r}")


def _take_figures(site: CompanySite) -> dict[str, list[float]]:
    """Returns the measurements that the site has collected since the previous call, and clears them."""
    figures = dict(site.figures)
    site.figures.clear()
    return figures


def _sizes(site: CompanySite) -> Figures:
    status = site.etcd_request("maintenance/status", {})
    sizes = {
        "etcd: database, MB": [int(status["dbSize"]) / 1e6],
        "etcd: peak RSS, MB": [site.etcd.peak_resident_mb()],
        "etcd: RSS without the mapped database, MB": [site.etcd.anonymous_mb()],
        "server: peak RSS, MB": [site.server.peak_resident_mb()],
    }
    if site.verify_peak_mb:
        sizes["verify: peak RSS, MB"] = [site.verify_peak_mb]
    return sizes


def _table(title: str, columns: Sequence[str], *figures: Figures) -> Table:
    table = Table(title, columns)
    for column, rows in zip(columns, figures, strict=True):
        for row, values in rows.items():
            for value in values:
                table.add(row, column, value)
    return table
