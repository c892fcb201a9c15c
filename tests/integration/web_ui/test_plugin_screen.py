"""`kubectl quota` on a terminal of 80 by 24, in a department with 30 teams, of which 6 have just been refused."""

import io
import re
from collections.abc import Callable, Iterator
from contextlib import redirect_stderr, redirect_stdout
from datetime import UTC, datetime

import pytest

from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_job_claim, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

HEIGHT = 24
NOW = datetime(2090, 11, 5, 12, tzinfo=UTC)
TEAMS = [f"team-{number:02}" for number in range(30)]
REFUSED = TEAMS[:6]

Screen = Callable[..., str]


def with_budget(key: str, hourly: int, parent: str | None = None, **selects: str) -> Object:
    namespace, name = key.split("/")
    metrics = {"cost": str(hourly)}
    quota = a_quota(name=name, namespace=namespace, scope="shared", metrics=metrics, selects=selects, parent=parent)
    quota["spec"]["budget"] = {"metrics": {"cost": str(hourly * 1000)}}
    return quota


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    with installed(directory, program=SetClock(directory / "now", NOW).program()) as site:
        for team in REFUSED:
            site.cluster.add_namespace(team, labels={"department": "research", "team": team})
        site.have(
            with_budget("finance/company", 9000, department="research"),
            with_budget("the-board/research", 900, "finance/company"),
            *(with_budget(f"research/{team}", 8, "the-board/research", team=team) for team in TEAMS),
        )
        for team in REFUSED:
            site.have(a_job_claim("serve", "6", team))
            assert (
                site.api("POST", f"namespaces/{team}/quotaclaims", a_job_claim("train", "4", team)).status_code == 403
            )
        wait_until(lambda: len(site.api("GET", "refusals").json()["items"]) == len(REFUSED))
        yield site


@pytest.fixture
def screen(site: Installation, monkeypatch: pytest.MonkeyPatch) -> Screen:
    """Runs the plugin as a user, and returns everything that appears on their terminal."""
    for name, value in {"FORCE_COLOR": "1", "TERM": "xterm", "COLUMNS": "80", "LINES": str(HEIGHT)}.items():
        monkeypatch.setenv(name, value)

    def run(user: str, line: str) -> str:
        with redirect_stdout(io.StringIO()) as output, redirect_stderr(output):
            assert site.plugin(site.user(user), *line.split(), now=NOW) == 0
        return re.sub(r"\x1b\[[0-9;]*m", "", output.getvalue())

    return run


@pytest.mark.parametrize(
    ("user", "line"),
    [("view@team-00", "-n team-00"), ("view@research", "-n research"), (ADMIN, "-n research"), (ADMIN, "-A")],
)
def test_it_fits_above_the_next_prompt(screen: Screen, user: str, line: str) -> None:
    printed = screen(user, line)

    assert len(printed.splitlines()) < HEIGHT, printed


def test_a_team_sees_its_own_quota_first_and_its_refusal_once(screen: Screen) -> None:
    printed = screen("view@team-00", "-n team-00")

    assert re.findall(r"(?m)^\S+/\S+(?=  )", printed) == ["research/team-00", "the-board/research", "finance/company"]
    assert printed.count("Job/train") == 1


def test_a_department_comes_before_its_teams_and_leaves_its_tree_to_show(screen: Screen) -> None:
    printed = screen(ADMIN, "-n research")
    department, *teams = re.findall(r"(?m)^\S+(?= +\d+%)", printed)

    assert department == "the-board/research"
    assert mentions(printed, f"{len(TEAMS) - len(teams)} more", "kubectl quota show the-board/research", *REFUSED)
    for line in ("-n research -o wide", "show the-board/research"):
        assert mentions(screen(ADMIN, line), *(f"research/{team}" for team in TEAMS))
