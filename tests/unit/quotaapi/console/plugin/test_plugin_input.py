"""What the plugin makes of its arguments."""

import re
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from quotaapi.cli.kubectl_quota.completion import main as complete
from quotaapi.cli.kubectl_quota.completion import slot_after
from quotaapi.cli.kubectl_quota.flags import parse, parsers
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.lifetime_extension import Bound
from quotaapi.console.plugin.expiry import extended
from quotaapi.console.plugin.output.words import parse_time
from quotaapi.console.plugin.quota_requests.requests import Terms, check_names, default_quota
from quotaapi.console.plugin.why.manifest import read_objects
from quotaapi.console.text.display import time_words
from tests.helpers.facts import mentions
from tests.helpers.objects.applied_quotas import applied

EXPIRES = datetime(2026, 11, 9, 8, tzinfo=UTC)
LIFETIME = Bound(QuotaRef("lab", "trial"), datetime(2026, 11, 16, 8, tzinfo=UTC), 14)


@pytest.mark.parametrize("command", ["approve", "deny", "extend"])
def test_the_namespace_before_a_name_replaces_that_of_the_flags(command: str) -> None:
    options = parse(["-n", "lab", command, "blue/gpus"])

    assert (options.namespace, options.name) == ("blue", "gpus")


@pytest.mark.parametrize("name", ["/more", "lab/", "/"])
@pytest.mark.parametrize(
    "line",
    [
        "show",
        "extend",
        "approve",
        "deny",
        "request --metric=gpu=1 --reason=x",
        "why",
        "top --quota",
        "correct --undo=a --reason=x --quota",
    ],
)
def test_a_name_with_an_empty_half_is_a_usage_error(line: str, name: str, capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse([*line.split(), name])

    assert repr(name) in capsys.readouterr().err


@pytest.mark.parametrize("text", ["2027-03-31", "2027-03-31 08:30 UTC"])
def test_a_time_is_read_as_it_is_printed(text: str) -> None:
    assert time_words(parse_time(text)) == text


@pytest.mark.parametrize("flag", ["--until=2027-02-30", "--until=soon", "--metric=gpu=two"])
def test_a_bad_value_is_refused_with_an_example(flag: str, capsys) -> None:
    with pytest.raises(SystemExit):
        parse(["approve", "gpus", flag])

    assert "such as" in capsys.readouterr().err


def test_metrics_that_an_administrator_leaves_out_are_granted_as_requested() -> None:
    spec = {"metrics": {"gpus": "4", "cpu": "8", "memory": "8Gi"}, "budget": {"metrics": {"gpu": "100", "cost": "50"}}}

    assert Terms({"gpu": "2", "memory": "0"}, {"cost": "20"}).granted(spec) == {
        "metrics": {"gpus": "2", "cpu": "8"},
        "budget": {"metrics": {"gpu": "100", "cost": "20"}},
    }


def test_the_requested_last_day_can_be_granted_although_it_ends_at_noon() -> None:
    spec = {"expirationTime": "2027-03-31T12:00:00Z"}

    assert Terms(until=parse_time("2027-03-31")).granted(spec) == spec


@pytest.mark.parametrize(
    ("quota", "metric", "facts"),
    [
        ("share", "gpuu", ["gpuu", "gpu?"]),
        ("share", "licenses", ["licenses", "example.com/licenses?"]),
        ("share", "pods", ["pods", "example.com/licenses", "gpu"]),
        ("shre", "gpu", ["garden-trial/shre", "garden-trial/share?"]),
        ("total", "gpu", ["garden-trial/total", "cloud account"]),
    ],
)
def test_a_request_that_cannot_work_says_what_would(quota: str, metric: str, facts: list[str]) -> None:
    share = applied("share")
    share["spec"]["metrics"] = {"gpu": "1", "example.com/licenses": "1"}
    quotas = [share, applied("total", scope="secret")]

    with pytest.raises(ConsoleError) as raised:
        check_names(QuotaRef("garden-trial", quota), Terms({metric: "1"}), quotas)

    assert mentions(str(raised.value), *facts)


def test_a_request_without_a_quota_goes_to_the_one_that_is_in_the_way() -> None:
    def quota(name: str, scope: str = "shared", **amounts: str) -> RawAppliedQuota:
        made = applied(name, (), scope=scope, days=None, **amounts)
        made["spec"]["metrics"] = made["status"]["hard"]
        return made

    team = quota("team", cpu="7/8", memory="0/9")
    department = quota("department", cpu="7/100", memory="8/9", gpu="0/1")
    account = quota("account", "secret", cpu="8/8")

    def chosen(*metrics: str, among: tuple[RawAppliedQuota, ...] = (team, department, account)) -> str:
        return default_quota(Terms(dict.fromkeys(metrics, "1")), among)[1]

    assert chosen("pods", among=(team, account)) == "team"
    assert (chosen("cpu"), chosen("memory"), chosen("gpu")) == ("team", "department", "department")
    with pytest.raises(ConsoleError, match="--quota garden-trial/department or --quota garden-trial/team"):
        chosen("cpu", "memory")
    with pytest.raises(ConsoleError, match="-n NAMESPACE"):
        chosen("cpu", among=())

    team["spec"]["action"] = "Warn"
    assert (chosen("cpu"), chosen("cpu", among=(team,))) == ("department", "team")


def test_a_user_who_asks_for_a_limit_learns_of_the_budget(capsys) -> None:
    share: Any = applied("share")
    quota = QuotaRef("garden-trial", "share")
    share["spec"] |= {"metrics": {"cost": "10"}, "budget": {"metrics": {"cost": "9", "gpus": "5"}}}

    check_names(quota, Terms({"cost": "1"}, {"cost": "1"}), [share])
    assert capsys.readouterr().err == ""
    check_names(quota, Terms({"cost": "100"}), [share])
    assert "--budget cost=100" in capsys.readouterr().err
    with pytest.raises(ConsoleError, match="--budget gpu=2"):
        check_names(quota, Terms({"gpu": "2"}), [share])


@pytest.mark.parametrize(
    ("wish", "expected"),
    [
        (None, "2026-11-16 08:00 UTC"),
        (2, "2026-11-11 08:00 UTC"),
        (parse_time("2026-11-12"), "2026-11-12"),
        (parse_time("2026-11-16"), "2026-11-16 08:00 UTC"),
        (parse_time("2026-11-17"), "2026-11-17"),
    ],
)
def test_how_far_a_cluster_is_extended(wish: int | datetime | None, expected: str) -> None:
    assert time_words(extended("blue/a", EXPIRES, LIFETIME, wish)) == expected


@pytest.mark.parametrize("wish", [None, parse_time("2026-11-20")])
def test_extending_never_shortens_what_an_administrator_has_extended(wish: datetime | None) -> None:
    with pytest.raises(ConsoleError):
        extended("blue/a", datetime(2026, 12, 1, tzinfo=UTC), LIFETIME, wish)


def test_a_spent_budget_is_named_as_the_reason_why_a_cluster_cannot_be_extended() -> None:
    with pytest.raises(ConsoleError, match=r"spent.* --quota lab/trial --budget "):
        extended("blue/a", EXPIRES, Bound(QuotaRef("lab", "trial"), EXPIRES), None)


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("ex", "expiring extend :4"),
        ("-n top re", "refusals report request requests :4"),
        ("top --so", "--sort-by :4"),
        ("deny --so", ":4"),
        ("approve a --y", "--yes :4"),
        ("top -o j", "json :4"),
        ("top --output=y", "yaml :4"),
        ("top -o w", "wide :4"),
        ("top --no-", "--no-headers :4"),
        ("why --request-t", "--request-timeout :4"),
        ("--context top v", "version :4"),
        ("why -f ", ":0"),
        ("-l top v", "version :4"),
        ("-A v", "version :4"),
        ("--kubeconfig=/nonexistent approve ", ":4"),
    ],
)
def test_completion_offers_what_may_follow_and_never_complains(words, expected, capsys) -> None:
    assert complete(words.split(" ")) == 0

    printed = capsys.readouterr()
    assert [line.partition("\t")[0] for line in printed.out.splitlines()] == expected.split()
    assert not printed.err


def test_completion_offers_the_same_flags_as_the_help() -> None:
    def flags_in(text: str) -> set[str]:
        return set(re.findall(r"^    (?:-\w, )?(--[\w-]+)", text, re.MULTILINE))

    _, commands = parsers()
    connection = flags_in(commands["options"].format_help())

    for name, command in commands.items():
        offered = {word for word in slot_after([name], "-").words if word.startswith("--")}
        assert offered == flags_in(command.format_help()) | connection | {"--help"}


@pytest.mark.parametrize("command", ["top", "report", "suggest"])
def test_a_second_grouping_is_refused(command: str, capsys) -> None:
    with pytest.raises(SystemExit):
        parse([command, "--by", "namespace", "--by", "label:team"])

    assert mentions(capsys.readouterr().err, "--by", "once")


@pytest.mark.parametrize(
    ("word", "limited", "meant"),
    [
        ("nvidia.com/gpu", ["requests.nvidia.com/gpu"], "requests.nvidia.com/gpu"),
        ("gpu", ["requests.nvidia.com/gpu"], "requests.nvidia.com/gpu"),
        ("gpu", ["requests.nvidia.com/gpu", "requests.amd.com/gpu"], "gpu"),
        ("cpu", ["requests.cpu", "limits.cpu"], "requests.cpu"),
        ("cpu", ["requests.cpu", "cpu"], "cpu"),
    ],
)
def test_a_request_accepts_the_short_names_that_tables_print(word, limited, meant) -> None:
    metrics = {"metrics": dict.fromkeys(limited, "1")}

    terms = Terms({word: "2"}, {word: "3"}).spelled_out([metrics, {"budget": metrics}])

    assert terms == Terms({meant: "2"}, {meant: "3"})


@pytest.mark.parametrize(
    "line",
    [
        "report --month=2026-10 --month=2026-11",
        "report --unused=gpu --unused=cpu",
        "top -n dev -n prod",
        "-l a=b -l c=d",
        "request more --reason=x --metric=gpu=1 --quota=a/b --quota=a/c",
        "request more --reason=x --metric=gpu=1 --metric=gpu=2",
        "approve more --budget=cost=1 --budget=cost=2",
        "correct -n a --reason=x --date=2026-11 --metric=gpu=1 --metric=nvidia.com/gpu=8",
        "correct --reason=x --undo=a --undo=b",
        "correct -n a --reason=x --metric=cost=1 --date=2026-11-01 --date=2026-11-02",
    ],
)
def test_no_value_of_a_repeated_flag_is_dropped(line: str, capsys) -> None:
    with pytest.raises(SystemExit):
        parse(line.split())

    assert "once" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("flags", "kinds"),
    [
        ("-f big.yaml -f small.json", ["big", "small"]),
        ("-f small.json,big.yaml", ["small", "big"]),
        ("-f .", ["big", "small"]),
        ("-R -f .", ["big", "deep", "small"]),
        ("-f more -f notes.txt", ["deep", "notes"]),
    ],
)
def test_why_reads_the_same_files_as_kubectl(flags: str, kinds: list[str], tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("more").mkdir()
    Path("empty.yaml").write_text("# Turned off.\n")
    for path in map(Path, ("big.yaml", "small.json", "notes.txt", "more/deep.yml")):
        path.write_text(f'{{"kind": "{path.stem}"}}')

    options = parse(["why", *flags.split()])

    assert [obj["kind"] for obj in read_objects(options.filenames, recursive=options.recursive)] == kinds


def test_why_does_not_find_that_an_empty_directory_fits(tmp_path) -> None:
    with pytest.raises(ConsoleError, match=tmp_path.name):
        read_objects([str(tmp_path)])


@pytest.mark.parametrize("is_standard_input", [False, True])
def test_why_stops_reading_a_file_at_a_limit(is_standard_input: bool, tmp_path, monkeypatch) -> None:
    huge = tmp_path / "huge.yaml"
    with huge.open("w+") as file:
        file.truncate(100 << 20)
        monkeypatch.setattr("sys.stdin", file)

        with pytest.raises(ConsoleError, match="64 MiB"):
            read_objects(["-" if is_standard_input else str(huge)])

        assert file.buffer.tell() < 65 << 20
