"""A company with a team in two namespaces, for tests of what people with limited permissions see."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from apis.meta.values import Object
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import RULES, Installation, installed

GPU = "requests.nvidia.com/gpu"
MEMBER = "member"
"""Has the role `edit` in both namespaces of the team `vision`."""
LEAD = "lead"
"""A member who may also read the reports of the team's quota."""
DEPARTMENT_ADMIN = "head-of-research"

_WORK = {
    "vision-dev": ("research", "vision", "2.66"),
    "vision-prod": ("research", "vision", "10"),
    "speech": ("research", "speech", "20"),
    "speech-prod": ("research", "speech", "30"),
    "shop": ("sales", "shop", "40"),
}
"""Each namespace's department, team and hourly cost. All of them use four GPUs."""
TEAM_REPORTS = [
    f"quotas/{name}" for name in re.findall(r"sapcloud\.io/(\w+)", example("docs/tasks/roles.md", "team-reports"))
]
_DEPARTMENT_REPORTS = ("quotas/usage", "quotas/bill", "quotas/refusals", "quotas/requests")


def _allowed(user: str, asked: Object) -> bool:
    """Decides like the roles in docs/tasks/roles.md."""
    resource = "/".join(filter(None, (asked["resource"], asked.get("subresource"))))
    namespace = asked.get("namespace", "")
    target = f"{namespace}/{asked.get('name')}"
    roles = ["cloudprofile-reader"]
    if user == DEPARTMENT_ADMIN:
        if target == "company/research":
            return asked["verb"] == "divide" or resource in _DEPARTMENT_REPORTS
        roles += ["department-admin"] if namespace == "research" else ["department-approver"]
    elif namespace.startswith("vision-"):
        roles += ["view", "edit"]
    elif (user, target) == (LEAD, "research/vision"):
        return resource in TEAM_REPORTS
    rules = (rule for role in roles for rule in RULES[f"quotaapi:{role}"])
    return any(resource in rule["resources"] and asked["verb"] in rule["verbs"] for rule in rules)


@contextmanager
def company(directory: Path) -> Iterator[Installation]:
    """Yields an installation on 9 November 2090. Its work began on the 1st, and got quotas at 16:00 that day."""
    clock = SetClock(directory / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        users = [site.user(name) for name in (MEMBER, LEAD, DEPARTMENT_ADMIN)]
        others_may = site.cluster.may

        def may(spec: Object) -> bool:
            asked = spec.get("resourceAttributes")
            return _allowed(spec["user"], asked) if asked and spec["user"] in users else others_may(spec)

        site.cluster.may = may
        for namespace, (department, team, cost) in _WORK.items():
            site.cluster.add_namespace(namespace, labels={"department": department, "team": team})
            site.have(a_claim("work", {GPU: "4", "cost": cost}, namespace=namespace, binding=None))
        clock.set(datetime(2090, 11, 1, 16, tzinfo=UTC))
        shared = partial(a_quota, scope="shared")
        child = partial(shared, namespace="research", parent="company/research")
        site.have(
            shared(name="research", namespace="company", metrics={GPU: "64"}, selects={"department": "research"}),
            child(name="vision", metrics={GPU: "16", "cost": "14"}, selects={"team": "vision"}),
            child(name="speech", metrics={GPU: "8"}, selects={"team": "speech"}),
        )
        clock.set(datetime(2090, 11, 9, tzinfo=UTC))
        yield site
