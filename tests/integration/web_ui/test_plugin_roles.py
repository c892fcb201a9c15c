"""The plugin with the shipped roles.

It is tested as a team member, and as an administrator without rights in the team's namespace.
"""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.encoding import codec
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_request, a_shoot, a_worker
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

Run = Callable[[str, str], tuple[int, str]]


@pytest.fixture
def team(site: Installation) -> str:
    """A namespace with the cluster `demo`, which expires tomorrow, and a request. Its quota is TEAM-lab/share."""
    name = f"t{uuid4().hex[:6]}"
    home = f"{name}-lab"
    limits = {"cpu": "20", "gpu": "0"}
    binding = a_binding(namespace=name, quotas=["share"])
    shoot = a_shoot(namespace=name, name="demo")
    tomorrow = format_rfc3339(datetime.now(UTC) + timedelta(days=1))
    shoot["metadata"]["annotations"] = {EXPIRATION: tomorrow}
    request = a_request(name="more", namespace=name, quota="share", metrics={"cpu": "8", "gpu": "4"})
    for reference in (binding["secretRef"], *binding["quotas"], request["spec"]["quotaRef"]):
        reference["namespace"] = home
    quota = a_quota(name="share", namespace=home, scope="project", metrics=limits, days=14)
    site.have(quota, binding, shoot, request)
    return name


@pytest.fixture
def quota(site: Installation, capsys: pytest.CaptureFixture[str]) -> Run:
    """Runs a command line as a user. Returns its exit code, and its output with single spaces."""

    def run(user: str, line: str) -> tuple[int, str]:
        code = site.plugin(site.user(user), *line.split())
        return code, " ".join("".join(capsys.readouterr()).split())

    return run


def test_an_administrator_needs_rights_only_in_the_namespace_of_the_quota(quota: Run, team: str) -> None:
    def shown(command: str) -> str:
        code, text = quota(f"view@{team}-lab", f"{command} -n {team}-lab")
        assert (code, "Warning" in text) == (0, False), text
        return text

    assert f"{team}-lab/share cpu 2 20 10% 18 0 {team} " in shown("-o wide")
    assert f" {team} 2 " in shown("top --sort-by cpu")
    assert f"{team}/demo cluster in " in shown("expiring")
    assert f"{team}/more {team}-lab/share cpu: 8, gpu: 4 Pending" in shown("requests")


def test_refusals_are_read_with_any_right_that_covers_them(site: Installation, quota: Run, team: str) -> None:
    claim = a_claim("large", {"cpu": "100"}, namespace=team)
    assert site.api("POST", f"namespaces/{team}/quotaclaims", claim).status_code == 403
    row = f"QuotaClaim/large {team}-lab/share cpu 100 Deny 1 "

    wait_until(lambda: row in quota(f"view@{team}", f"refusals -n {team}")[1])

    assert f"{team} {row}" in quota(ADMIN, "refusals -A")[1]
    assert row in quota(ADMIN, f"refusals -n {team}-lab")[1]
    assert row not in quota(ADMIN, "refusals -n other")[1]
    assert mentions(quota(f"view@{team}", f"-n {team}")[1], "Refused", "QuotaClaim/large")
    assert mentions(quota(ADMIN, f"-n {team}-lab")[1], "Refused", "QuotaClaim/large", "2 of 20")
    assert "Refused" not in quota(ADMIN, "-n other")[1]
    for home in (team, f"{team}-lab"):
        assert row in quota(f"view@{home}", f"refusals -n {team} --quota {team}-lab/share")[1]
    assert quota("view@other", f"refusals -n {team}")[0] == 1


@pytest.mark.parametrize(
    ("home", "arguments", "is_partial"),
    [
        ("{team}", "", False),
        ("{team}", "--quota={team}-lab/share", True),
        ("{team}-lab", "", False),
        ("{team}-lab", "--quota={team}-lab/share", False),
    ],
)
def test_the_report_uses_the_right_that_a_user_has(
    site, capsys, team: str, home: str, arguments: str, is_partial: bool
) -> None:
    home = home.format(team=team)
    line = f"report -o json {arguments.format(team=team)}"

    assert site.plugin(site.user(f"view@{home}"), *line.split(), home=home) == 0

    printed = capsys.readouterr()
    bill = codec.decode_json(printed.out.encode()).value
    assert [row["name"] for row in bill["rows"]] == [team]
    assert mentions(printed.err, "Warning", team, f"{team}-lab/share") == is_partial


def test_a_team_can_neither_read_other_bills_nor_correct_its_own(quota: Run, team: str) -> None:
    correction = f"correct -n {team} --date {datetime.now(UTC).date()} --metric cpu=1 --reason x"

    assert quota(f"admin@{team}", "report -A")[0] == 1
    assert quota(f"admin@{team}", "report -n elsewhere")[0] == 1
    code, text = quota(f"admin@{team}", correction)
    assert (code, "forbidden" in text.lower()) == (1, True), text


def test_show_tells_a_user_their_share_of_a_quota_that_they_may_not_read(quota: Run, team: str) -> None:
    code, text = quota(f"view@{team}", f"show share -n {team}")

    assert code == 0
    assert text.startswith(f"Name {team}-lab/share Scope project")
    assert f"{team}-lab/share cpu 2 20 10% 18 0 " in text
    assert f"{team}/more cpu: 8, gpu: 4 Pending" in text


def test_a_user_and_an_administrator_read_the_same_exact_charge(site, quota: Run, team: str) -> None:
    machine = {"cpu": "1", "memory": "7499153408", "pricePerHour": "1.234567891"}
    shoot = a_shoot(namespace=team, name="odd", profile=team, workers=[a_worker(maximum=1)])
    site.have(a_profile(name=team, machines={"small": machine}), shoot)

    _, text = quota(f"view@{team}", f"top -n {team} -o json")

    items = codec.decode_yaml(text.encode()).value["items"]
    (charged,) = (item["used"] for item in items if item["object"]["metadata"]["name"] == "odd")
    report = site.api("GET", f"namespaces/{team}-lab/quotas/share/usage?groupBy=object").json()["items"][0]
    assert charged == report["rows"][1]["used"]
    assert nanos_of(charged["cost"]) == 1_234_567_891
    assert nanos_of(charged["memory"]) == nanos_of("7499153408")


def test_json_output_lets_no_reason_control_the_terminal(site, quota: Run, team: str) -> None:
    request = a_request(name="hostile", namespace=team, metrics={"cpu": "1"})
    request["spec"] |= {"quotaRef": {"namespace": f"{team}-lab", "name": "share"}, "reason": "\x9b2J\x1b[2J"}
    site.have(request)

    _, text = quota(ADMIN, f"requests -n {team} -o json")

    assert text.isprintable()
    assert request["spec"]["reason"] in [
        request["spec"]["reason"] for request in codec.decode_yaml(text.encode()).value["items"]
    ]


def test_whoever_finds_nothing_is_told_where_to_look(quota: Run, team: str) -> None:
    for user, expected in ((f"view@{team}", 1), (ADMIN, 0)):
        code, text = quota(user, "-n elsewhere")

        assert (code, mentions(text, "-n NAMESPACE")) == (expected, True)
        assert mentions(text, "-A") == (user == ADMIN)


def test_a_user_extends_a_cluster_up_to_its_lifetime(site, quota: Run, team: str) -> None:
    assert quota(f"edit@{team}", f"extend {team}/demo")[0] == 0
    code, refusal = quota(f"edit@{team}", f"extend {team}/demo --days 1")

    metadata = site.api("GET", f"namespaces/{team}/shoots/demo").json()["metadata"]
    expires = parse_rfc3339(metadata["annotations"][EXPIRATION])
    assert expires - parse_rfc3339(metadata["creationTimestamp"]) == timedelta(days=14)
    assert (code, mentions(refusal, f"{team}-lab/share", "14 days")) == (1, True)
    assert quota(ADMIN, f"extend {team}/demo --days 1")[0] == 0


def test_a_claim_is_extended_to_the_end_of_a_day(site, quota: Run, team: str) -> None:
    site.have(a_claim("demo", namespace=team, binding=None, expirationTime="2090-01-01T00:00:00Z"))

    assert quota(ADMIN, f"extend {team}/demo --claim --until 2090-02-01")[0] == 0

    claim = site.api("GET", f"namespaces/{team}/quotaclaims/demo").json()
    assert claim["spec"]["expirationTime"] == "2090-02-01T23:59:59Z"


def test_half_of_one_metric_is_granted_with_all_of_the_other(quota: Run, team: str) -> None:
    too_much = quota(ADMIN, f"approve {team}/more --metric gpu=5")
    code, text = quota(ADMIN, f"approve {team}/more --metric gpu=2 --until 2090-03-31 --yes")

    assert too_much[0] == 1
    assert mentions(too_much[1], "Error: metrics[gpu]", 5, 4)
    assert code == 0
    assert mentions(text, f"{team}/more", "granted: cpu: 8, gpu: 2", "2090-03-31")


def test_a_request_that_would_expire_at_once_is_not_sent(quota: Run, team: str) -> None:
    terms = f"--quota {team}-lab/share --metric cpu=1 --reason demo --until 2001-01-01"

    code, text = quota(f"edit@{team}", f"request {team}/late {terms}")

    assert (code, mentions(text, "--until", "past")) == (1, True)


def test_a_pasted_command_is_told_which_words_to_replace(quota: Run, team: str) -> None:
    terms = f"--quota {team}-lab/share --metric cpu=1 --reason TEXT"

    code, text = quota(f"edit@{team}", f"request {team}/NAME {terms}")

    assert (code, mentions(text, "NAME", "TEXT")) == (1, True)


def test_an_invalid_name_is_explained_without_a_regular_expression(quota: Run, team: str) -> None:
    terms = f"--quota {team}-lab/share --metric cpu=1 --reason demo"

    code, text = quota(f"edit@{team}", f"request {team}/More_ {terms}")

    assert (code, "[a-z" in text) == (1, False)
    assert "lower-case letters" in text
