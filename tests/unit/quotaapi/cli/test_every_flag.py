"""No flag of any command silently accepts an empty value, or drops the items of an earlier occurrence."""

import argparse
import re
from collections.abc import Iterator
from functools import cache

import pytest

from hack.site.commands import PROGRAMS, parser_of
from quotaapi.cli.kubectl_quota import flags as plugin_flags
from quotaapi.cli.parser import CommandParser
from quotaapi.cli.serve import flags as serve_flags
from tests.helpers.facts import mentions

COMMANDS = [f"{program} {name}" for program, names in PROGRAMS.items() for name in names]

EMPTY_HAS_A_MEANING = {
    "quotaapi serve": {"--billing-labels", "--protected-finalizers", "--disable-admission-plugins"},
    "quotaapi register": {"--reader-groups"},
    "quotaapi install-meters": {"--action", "--failure-policy", "--confirm-prices", "--metered-cluster"},
    "quotaapi observe": {"--namespace"},
    "kubectl quota approve": {"--message", "--until"},
    "kubectl quota deny": {"--message"},
}
CONNECTION_FLAGS = {
    *("--kubeconfig", "--context", "--cluster", "--user", "--server", "--certificate-authority", "--tls-server-name"),
    *("--client-certificate", "--client-key", "--token", "--as", "--as-uid"),
}
KUBECTL_FLAGS = {"--namespace", "--output", "--selector"}

ITEMS = {
    "--as-group": ("first", "second"),
    "--billing-labels": ("first", "second"),
    "--budget": ("cost=1", "gpu=2"),
    "--confirm-prices": ("requests.cpu=1", "requests.memory=2"),
    "--disable-admission-plugins": ("First", "Second"),
    "--etcd-servers": ("http://first:2379", "http://second:2379"),
    "--exclude-namespace": ("first", "second"),
    "--filename": ("first.yaml", "second.yaml"),
    "--metric METRIC": ("requests.cpu", "requests.memory"),
    "--metric METRIC=AMOUNT": ("requests.cpu=1", "requests.memory=2"),
    "--namespaces": ("first", "second"),
    "--prices": ('{"pods": []}', '{"services": []}'),
    "--protected-finalizers": ("first", "second"),
    "--quota": ("team/first", "team/second"),
    "--reader-groups": ("first", "second"),
    "--trusted-proxy": ("192.0.2.1", "192.0.2.2"),
    "--try": ("first.yaml", "second.yaml"),
}
"""Two items for each flag that takes a list. Add yours here."""

ONLY_ONCE = {"--namespaces", "--prices"}

NOT_LISTS = ("--audit-log-maxage", "--wait", "--by")
"""These flags take a single value, although their placeholder is a plural, such as DAYS."""

REQUIRED = {
    "kubectl quota approve": ["more"],
    "kubectl quota correct": ["--reason=why"],
    "kubectl quota deny": ["more"],
    "kubectl quota extend": ["shoot"],
    "kubectl quota request": ["more", "--reason=why"],
    "quotaapi backup": ["file"],
    "quotaapi export": ["file"],
    "quotaapi import": ["file"],
    "quotaapi join": ["east"],
    "quotaapi restore": ["file"],
}

parser_for = cache(parser_of)


def flags_with_values(command: str) -> Iterator[tuple[str, argparse.Action]]:
    """Leaves out the flags of kubectl that we always refuse. Only those have an optional value."""
    for argument in parser_for(command).arguments:
        if argument.option_strings and argument.nargs not in (0, "?"):
            yield argument.option_strings[-1], argument


def parsed(command: str, *words: str) -> argparse.Namespace:
    """Parses the words, along with whatever else the command requires."""
    needs_object = command == "kubectl quota why" and not words[0].startswith("--filename")
    required = ["job/train"] if needs_object else REQUIRED.get(command, [])
    return parser_for(command).parse_args([*required, *words])


def may_be_empty(command: str, names: set[str]) -> set[str]:
    allowed = set(EMPTY_HAS_A_MEANING.get(command, ()))
    if "--context" in names:
        allowed |= CONNECTION_FLAGS
    if command.startswith("kubectl"):
        allowed |= KUBECTL_FLAGS & names
    return allowed


@pytest.mark.parametrize("command", COMMANDS)
def test_an_empty_value_is_a_usage_error_unless_it_has_a_meaning(command: str, capsys) -> None:
    names = {name for name, _ in flags_with_values(command)}
    accepted = set()
    for name in names:
        try:
            parsed(command, f"{name}=")
        except SystemExit as refusal:
            assert (refusal.code, name in capsys.readouterr().err) == (2, True), name  # noqa: PT017
        else:
            accepted.add(name)

    assert accepted == may_be_empty(command, names)


@pytest.mark.parametrize("command", ["backup", "restore", "export", "import", "install-meters"])
def test_an_empty_argument_is_a_usage_error(command: str, capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        parser_for(f"quotaapi {command}").parse_args([""])

    assert mentions(capsys.readouterr().err, "empty")


def takes_a_list(command: str, name: str, argument: argparse.Action) -> bool:
    """Goes by the help, which also finds a flag that is only split later, and by the value of a single item."""
    has_several = re.search(r"(\.\.\.|[^S]S|JSON)$", str(argument.metavar)) and not name.endswith(NOT_LISTS)
    if has_several or argument.nargs in ("+", "*") or re.search("comma|repeated", argument.help or ""):
        return True
    try:
        return isinstance(getattr(parsed(command, f"{name}=item"), argument.dest), list | set | frozenset)
    except SystemExit:
        return False


@pytest.mark.parametrize("command", COMMANDS)
def test_a_repeated_list_flag_adds_up_or_is_refused(command: str) -> None:
    for name, argument in flags_with_values(command):
        if not takes_a_list(command, name, argument):
            continue
        words = [f"{name}={item}" for item in ITEMS.get(f"{name} {argument.metavar}") or ITEMS[name]]
        first, second = (getattr(parsed(command, word), argument.dest) for word in words)
        if name in ONLY_ONCE:
            with pytest.raises(SystemExit, match="2"):
                parsed(command, *words)
        else:
            assert list(getattr(parsed(command, *words), argument.dest)) == [*first, *second], name


def test_the_given_items_replace_the_default() -> None:
    parser = CommandParser("test")
    parser.add_argument("--names", type=str.split, default=["usual"])

    assert parser.parse_args(["--names=a", "--names=b", "--names=a"]).names == ["a", "b"]
    assert parser.parse_args([]).names == ["usual"]


def test_the_last_single_value_still_counts() -> None:
    assert parsed("quotaapi ui", "--listen=127.0.0.1:1", "--listen=127.0.0.1:2").listen == ("127.0.0.1", 2)
    assert parsed("quotaapi serve", "--currency=EUR", "--currency=USD").currency == "USD"


def test_repeating_the_flag_does_not_allow_more_billing_labels(capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        serve_flags.parse(["--billing-labels=a,b,c,d,e", "--billing-labels=f,g,h,i"])

    assert mentions(capsys.readouterr().err, "--billing-labels", 9, 8)


@pytest.mark.parametrize("words", [["-n", ""], ["top", "-n", ""], ["top", "-o", "", "-l", ""]])
def test_as_in_kubectl_an_empty_value_stands_for_the_default(words: list[str]) -> None:
    options = plugin_flags.parse(words)

    assert (options.namespace, options.output, options.quota) == (None, "", None)
