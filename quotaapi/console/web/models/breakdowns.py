"""The filters of the Usage and Bill views, and the links that drill down from a row to its details.

Both views break a total down into rows. Clicking a row keeps the current filters, adds a filter for that row,
and switches to a finer grouping. The total of the new table therefore equals the amount in the row that was
clicked. All of this state is kept in the URL's query:

    by=namespace              the field that the rows are grouped by
    quota=platform/research   only this quota
    namespace=vision          only this namespace
    label=team=vision         only the namespaces with this billing label
    within=creator=ada        only the objects of this creator, workload or label (Usage)

A billing label is one of the namespace labels that the bill records, such as `team`.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import parse_qsl, urlencode

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.groupings import BY_WORKLOAD, LABEL_PREFIX, OBJECT_LABEL_PREFIX, Groupings
from apis.garden.v1beta1.reports.parameters import is_label_filter
from apis.garden.v1beta1.reports.usagereport import is_group
from apis.meta.types.names import dns1123_label, dns1123_subdomain
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.periods import DayRange
from quotaapi.console.model.report_values import Report
from quotaapi.console.web.models.tables import Cell

PERIOD_PARAMETERS: Final = ("month", "quarter", "from", "to")

_FILTERS: Final = ("quota", "label", "namespace", "within")
"""The filters from the widest to the narrowest."""
_KEPT: Final = (*PERIOD_PARAMETERS, "under", "metric", *_FILTERS)
"""The query parameters that are kept when the grouping changes. A table's sort order, search and page number
are reset.
"""


@dataclass(frozen=True, slots=True)
class Choice:
    """A link that changes a table's grouping or removes filters. `label` is its name for screen readers."""

    text: str
    link: str
    label: str = ""
    is_current: bool = False


@dataclass(frozen=True, slots=True)
class Filters:
    """The filters and the period that were given in the URL of the view at `path`."""

    path: str
    given: Mapping[str, str]

    @classmethod
    def parse(cls, path: str, query: Mapping[str, str]) -> Filters:
        """Extracts the filters from a URL's query. Raises ConsoleError if one is malformed."""
        filters = cls(path, {name: query[name] for name in _KEPT if query.get(name)})
        if filters.namespace and dns1123_label(filters.namespace):
            raise ConsoleError(f'There is no namespace "{filters.namespace}".', 404)
        owner, name = QuotaRef.parse(filters.quota)
        if filters.quota and (dns1123_label(owner) or dns1123_subdomain(name)):
            raise ConsoleError("Name the quota with its namespace, as in platform/research.", 404)
        if filters.label and not is_label_filter(filters.label):
            raise ConsoleError("Give the label with its value, as in label=team=vision.", 400)
        if filters.within and not is_group(filters.within):
            raise ConsoleError("Give a group of objects, as in within=creator=ada.", 400)
        return filters

    @property
    def namespace(self) -> str:
        return self.given.get("namespace", "")

    @property
    def quota(self) -> str:
        return self.given.get("quota", "")

    @property
    def label(self) -> str:
        return self.given.get("label", "")

    @property
    def within(self) -> str:
        return self.given.get("within", "")

    @property
    def quota_ref(self) -> QuotaRef | None:
        return QuotaRef.parse(self.quota) if self.quota else None

    def link(self, **changes: str | None) -> str:
        """Returns the view's URL with some query parameters changed. A value of None removes the parameter."""
        changed = {**self.given, **changes}
        query = {name: value for name, value in changed.items() if value is not None}
        return f"{self.path}?{urlencode(query, safe='/:=')}".removesuffix("?")

    def choice(self, text: str, grouping: str, current: str, label: str = "") -> Choice:
        """Returns a link that groups the table by `grouping`.

        `current` is the table's present grouping. If the two are equal, the link is marked as selected.
        """
        link = self.link(by=grouping).removeprefix(self.path)
        return Choice(text, link, label or f"By {text.lower()}", grouping == current)

    def groupings(self, offered: Groupings, report: Report) -> list[str]:
        """Returns the `offered` groupings that suit a report with these filters, except for labels of objects."""
        # Only one label filter can be active, so a row for a second label couldn't link to its details.
        names = offered.choices(() if self.label else report.billing_labels, ())
        return [name for name in names if not (report.namespace and Groupings.TEAMS.has(name))]

    def choices(self, groupings: Iterable[str], current: str) -> list[Choice]:
        """Returns a `choice` for each grouping, which is titled with its name or its billing label."""
        return [self.choice(label_title(name.removeprefix(LABEL_PREFIX)), name, current) for name in groupings]

    def trail(self) -> list[Choice]:
        """Returns the breadcrumbs.

        The first is "All". It is followed by one link for each active filter, from widest to narrowest.

        Following a link removes the filters that come after it. The last link therefore leads to the current
        table.
        """
        names = [name for name in _FILTERS if name in self.given]
        links = [self.link(**dict.fromkeys(names[count:])) for count in range(len(names) + 1)]
        texts = ["All", *(_filter_text(name, self.given[name]) for name in names)]
        steps = zip(texts, links, strict=True)
        return [Choice(text, link, is_current=link == links[-1]) for text, link in steps]


def workloads_link(address: str, days: DayRange) -> str:
    """Returns the URL that shows what ran on some days, with the same filters as the bill at `address`."""
    path, _, query = address.partition("?")
    filters = Filters(path, dict(parse_qsl(query)))
    return filters.link(month=None, quarter=None, **days.parameters, by=BY_WORKLOAD)


def workload_cell(full_name: str, *, show_namespace: bool) -> Cell:
    """Returns the cell for a workload such as `shop/Deployment/web`, with its kind below its name."""
    namespace, _, path = full_name.partition("/")
    kind, _, name = path.rpartition("/")
    return Cell(name, note=f"{kind} in {namespace}" if show_namespace else kind)


def label_title(key: str) -> str:
    """Returns the heading for a billing label: `Cost center` for `cost-center`. A qualified key stays as it is."""
    return key if "/" in key or "." in key else key.replace("-", " ").capitalize()


def _filter_text(name: str, value: str) -> str:
    if name == "namespace":
        return value
    if name == "quota":
        return f"Quota {value}"
    key, _, value = value.removeprefix(OBJECT_LABEL_PREFIX).partition("=")
    return f"{key}: {value}" if value else f"No {key}"
