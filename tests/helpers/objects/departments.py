"""The names and team quotas that the tests of reports share."""

from apis.meta.values import Object
from tests.helpers.objects.builders import a_quota

RESEARCH = "platform/research"
NAMESPACES = ("vision", "speech", "shop", "loose")


def a_team(name: str, team: str, parent: str = RESEARCH) -> Object:
    return a_quota(name=name, namespace="leads", scope="shared", selects={"team": team}, parent=parent)
