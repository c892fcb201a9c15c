"""The help of `quotaapi` and `kubectl quota` reads like kubectl's, and is complete."""

import argparse
import re
import shlex

import pytest

from hack.site.commands import PROGRAMS, parser_of
from quotaapi.cli.kubectl_quota.flags import parse
from tests.helpers.facts import mentions

SUBCOMMANDS = [f"{program} {name}" for program, names in PROGRAMS.items() for name in names if name != "options"]


def help_of(command: str) -> str:
    return parser_of(command).format_help()


def flags_of(command: str) -> dict[str, str]:
    """Returns the first name of each flag in a command's help, and the placeholder for its value."""
    return dict(re.findall(r"^    (-[\w-]+)(?:, -[\w-]+)* ?(.*):$", help_of(command), re.MULTILINE))


@pytest.mark.parametrize("program", PROGRAMS)
def test_the_overview_has_groups_of_commands_and_a_usage_line(program: str) -> None:
    text = help_of(program)
    *groups, last = [title for title in re.findall(r"^(\w.*):$", text, re.MULTILINE) if title != "Examples"]

    assert {title.split()[-1] for title in groups} == {"Commands"}
    assert len(groups) > 1
    assert last == "Usage"
    assert re.findall(r"^  ([\w-]+)  +\w", text, re.MULTILINE) == PROGRAMS[program]


@pytest.mark.parametrize("command", SUBCOMMANDS)
def test_the_help_lists_every_flag_that_argparse_would(command: str) -> None:
    parser = parser_of(command)
    parser.usage = None
    usage = argparse.ArgumentParser.format_usage(parser)

    assert set(flags_of(command)) == set(re.findall(r"(?<=[\[( ])--?\w[\w-]*", usage))


@pytest.mark.parametrize("command", SUBCOMMANDS)
def test_the_help_has_examples_that_parse_and_no_empty_section(command: str) -> None:
    text, usage = help_of(command).split("Usage:\n")
    examples = re.findall(f"^  {command}(.*)", text, re.MULTILINE)

    assert usage.startswith(f"  {command}")
    assert ":\n\n" not in text
    assert examples or not flags_of(command)
    for example in examples:
        parser_of(command).parse_args(shlex.split(example))


@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("kubectl quota request", "[NAMESPACE/]NAME --reason TEXT [options]"),
        ("kubectl quota why", "(TYPE/NAME | -f FILE) [options]"),
        ("quotaapi install-meters", "[RESOURCE...] [options]"),
        ("quotaapi serve", "[options]"),
    ],
)
def test_the_usage_line_leaves_out_the_optional_flags(command: str, arguments: str) -> None:
    assert f"Usage:\n  {command} {arguments}\n" in help_of(command)


def test_a_command_only_offers_what_applies_to_it() -> None:
    assert flags_of("kubectl quota request")["-o"] == "json|yaml"
    assert flags_of("kubectl quota top")["-o"] == "wide|json|yaml"
    assert flags_of("kubectl quota report")["-o"] == "wide|json|yaml|csv|focus"
    assert list(flags_of("kubectl quota version")) == ["--client"]
    assert list(flags_of("quotaapi doctor")) == ["--wake"]


@pytest.mark.parametrize("line", ["deny more -o focus", "-o focus deny more", "deny more --by focus"])
def test_a_flag_that_does_not_apply_leads_to_the_commands_own_help(line: str, capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse(line.split())

    assert mentions(capsys.readouterr().err, "focus", "kubectl quota deny --help")


@pytest.mark.parametrize("command", ["quotaapi doctor", "kubectl quota top"])
def test_the_help_says_where_the_connection_flags_are(command: str) -> None:
    (listing,) = re.findall('Use "(.*)"', help_of(command))

    assert {"--kubeconfig", "--context", "--as"} <= flags_of(listing).keys()
