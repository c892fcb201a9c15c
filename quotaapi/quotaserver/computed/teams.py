"""Divides namespaces into teams, for a bill with `groupBy=team`. It does no I/O.

Quotas overlap, so rows by quota have no total. Rows by namespace add up, but most limits belong to several namespaces
together. Teams have both properties: each namespace is in exactly one team, and a team's usage is what its limits count.

Each namespace has a *narrowest* quota: the one that selects the fewest namespaces. Among equals, a child wins over its
parent, and scope `project` wins over `shared`. A shared quota is a team if it is the narrowest quota of all its
namespaces. Every other namespace is a team on its own. So:

    a shared quota for each team               one row for each quota, even below a default quota for all namespaces
    one quota of scope `project`               one row for each namespace
    a divided quota                            one row for each child, and one for each namespace that no child selects
    no quota, or only quotas with bindings     one row for each namespace

A past day belongs to the team whose quota it was recorded with, so a team keeps the spending of namespaces that it has
deleted or given away. Any other day goes to the present team of its namespace.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field

from admission.quota.books import OwningQuota
from admission.quota.views import QuotaView
from apis.garden.v1beta1.quota import Scope
from apis.meta.values import valueclass


@valueclass
class Team:
    """A team. `quotas` are all that restrict any of it, narrowest first. `own` are those whose limits it shares with nobody."""

    name: str
    namespaces: Sequence[str]
    quotas: Sequence[QuotaView]
    own: Sequence[QuotaView]


@valueclass
class Teams:
    """The present teams by name, and the name of each namespace's team."""

    by_name: Mapping[str, Team] = field(default_factory=dict)
    of_namespace: Mapping[str, str] = field(default_factory=dict)

    def of_day(self, namespace: str, quotas: Sequence[OwningQuota]) -> str:
        """Returns the team of a namespace's day that was recorded with these quotas."""
        present = self.of_namespace.get(namespace, namespace)
        recorded = [quota.name for quota in quotas if quota.name in self.by_name]
        return recorded[-1] if recorded and present not in recorded else present


def name_of(quota: QuotaView) -> str:
    """Returns a quota's `namespace/name`."""
    return f"{quota.namespace}/{quota.name}"


def form_teams(quotas: Mapping[str, Sequence[QuotaView]], *, complete: bool) -> Teams:
    """Returns the teams, given the quotas that apply to each namespace, with parents before their children.

    Unless `quotas` is `complete`, a shared quota may have further namespaces, and so is nobody's own.
    """
    selected = defaultdict[str, list[str]](list)
    for namespace, applying in sorted(quotas.items()):
        for quota in applying:
            selected[quota.key].append(namespace)
    ranked = {
        namespace: _narrowest_first(applying, selected) for namespace, applying in quotas.items()
    }

    def is_whole(quota: QuotaView) -> bool:
        return complete and quota.selects and quota.scope is Scope.SHARED

    candidates = {ranks[0].key: ranks[0] for ranks in ranked.values() if ranks}
    members = {
        name_of(quota): selected[key]
        for key, quota in candidates.items()
        if is_whole(quota) and all(ranked[name][0].key == key for name in selected[key])
    }
    of_namespace = {name: team for team, names in members.items() for name in names}
    members |= {name: [name] for name in quotas if name not in of_namespace}
    teams = {}
    for name, namespaces in sorted(members.items()):
        applying = ranked[namespaces[0]]
        own = [
            quota
            for quota in applying
            if (is_whole(quota) and selected[quota.key] == namespaces)
            or (quota.scope is Scope.PROJECT and len(namespaces) == 1)
        ]
        teams[name] = Team(name, namespaces, applying, own)
    return Teams(teams, of_namespace)


def _narrowest_first(
    quotas: Iterable[QuotaView], selected: Mapping[str, Sequence[str]]
) -> list[QuotaView]:
    """Sorts the quotas of one namespace, and leaves out those that only count."""
    depths: dict[tuple[str, str] | None, int] = {}
    ranks = []
    for quota in quotas:
        depth = depths.get(quota.parent, 0) + 1
        depths[quota.namespace, quota.name] = depth
        if quota.limits or quota.budget:
            size = len(selected[quota.key])
            rank = (not quota.selects, size, -depth, quota.scope.has_total, quota.key)
            ranks.append((rank, quota))
    return [quota for _, quota in sorted(ranks, key=lambda pair: pair[0])]
