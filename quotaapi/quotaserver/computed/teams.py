"""Groups namespaces into teams, for a bill with `groupBy=team`. This module does no I/O.

A bill with one row per quota has no total, because quotas overlap. A bill with one row per namespace has a
total, but its rows don't match the limits, because most limits are shared by several namespaces. Teams solve
both problems: each namespace is in exactly one team, and a team's usage is the usage that counts
against its limits.

Of the quotas that apply to a namespace, the *narrowest* is the one that selects the fewest namespaces. In a
tie, a child wins over its parent, and `scope: project` wins over `scope: shared`. A shared quota's namespaces
form a team if that quota is the narrowest for each of them. Every other namespace is a team on its own.
For example:

    a shared quota for each team          one row per quota, even if another quota covers all namespaces
    one quota with `scope: project`       one row per namespace
    a quota with children                 one row per child, and one per namespace that no child selects
    no quota that has a selector          one row per namespace

A namespace's daily spending is recorded together with the quotas that applied on that day. If one of those
quotas forms a team, the spending belongs to that team. So a team keeps its past spending when it deletes a
namespace or gives it away. All other spending goes to the namespace's current team.

Refusals are assigned to teams in the same way, but they are recorded with the quotas that caused them.
Suppose that a department's quota refuses a pod. That quota doesn't form a team, so the refusal goes to the
namespace's current team.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field

from admission.quota.views import QuotaView
from apis.garden.v1beta1.quota import Scope
from apis.meta.values import valueclass


@valueclass
class Team:
    """A group of namespaces. If a bill is grouped by team, each team is one row.

    `quotas` contains the quotas that restrict the team, starting with the one that selects the fewest
    namespaces. A quota is also in `own` if its limits apply to this team alone.
    """

    name: str
    namespaces: Sequence[str]
    quotas: Sequence[QuotaView]
    own: Sequence[QuotaView]


@valueclass
class Teams:
    """The current teams, keyed by name, and the name of the team that each namespace belongs to."""

    by_name: Mapping[str, Team] = field(default_factory=dict)
    of_namespace: Mapping[str, str] = field(default_factory=dict)

    def of_day(self, namespace: str, quotas: Iterable[str]) -> str:
        """Returns the team that a namespace's spending or refusals on one day belong to.

        `quotas` are the names of the quotas that were recorded with them, as `namespace/name`.
        """
        present = self.of_namespace.get(namespace, namespace)
        recorded = [quota for quota in quotas if quota in self.by_name]
        return recorded[-1] if recorded and present not in recorded else present


def name_of(quota: QuotaView) -> str:
    """Returns a quota's `namespace/name`."""
    return f"{quota.namespace}/{quota.name}"


def form_teams(quotas: Mapping[str, Sequence[QuotaView]], *, complete: bool) -> Teams:
    """Groups namespaces into teams.

    `quotas` maps each namespace to its quotas. A parent quota comes before its children.

    Set `complete` to false if `quotas` covers only some of the namespaces. A shared quota may then also
    select namespaces that are unknown here. So it can't form a team or count as a team's own quota.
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
    namespaces_by_team = {
        name_of(quota): selected[key]
        for key, quota in candidates.items()
        if is_whole(quota) and all(ranked[name][0].key == key for name in selected[key])
    }
    of_namespace = {name: team for team, names in namespaces_by_team.items() for name in names}
    namespaces_by_team |= {name: [name] for name in quotas if name not in of_namespace}
    teams = {}
    for name, namespaces in sorted(namespaces_by_team.items()):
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
    """Sorts a namespace's quotas so that the one that selects the fewest namespaces comes first.

    Quotas that have neither limits nor a budget are left out.
    """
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
