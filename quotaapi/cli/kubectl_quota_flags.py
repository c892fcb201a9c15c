"""The commands and options of `kubectl quota`. Shell completion tells from a metavar what to offer."""

import argparse
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final

from apis.garden.v1beta1.amounts import parsed_nanos
from apis.garden.v1beta1.usagereport import is_grouping
from quotaapi.cli.connection_flags import add_connection_flags
from quotaapi.cli.parser import CommandParser, non_negative, positive
from quotaapi.console.names import metric_named
from quotaapi.console.plugin.top import DEFAULT_LIMIT, OBJECT
from quotaapi.console.plugin.words import parse_time

LISTS: Final = ("show", "top", "expiring", "requests", "report")
"""The commands that print lists, also of all namespaces."""

COMMANDS: Final = {
    "show": "show what is left here, and how full the quotas are that you sponsor",
    "top": "show what each object, workload or project uses",
    "expiring": "list the clusters, claims and grants that end soon",
    "extend": "keep a cluster or claim longer; by default as long as its quotas allow",
    "report": "show what each project has spent in a month, a quarter or any days; also -o csv",
    "why": "say whether a cluster, a claim or a metered object fits, and if not, why",
    "request": "ask for more of a quota",
    "requests": "list requests and decisions",
    "approve": "grant a request, or less than it asks for",
    "deny": "refuse a request, or take a grant back",
}

QUOTA: Final = "NAMESPACE/NAME"
AMOUNT: Final = "METRIC=AMOUNT"
_GROUPINGS: Final = "workload, label:KEY, creator or object"
_DATE: Final = "such as 2027-03-31, which includes that day in UTC, or a time in RFC 3339"


def parse(argv: Sequence[str] | None) -> argparse.Namespace:
    """Parses the arguments, or exits with code 2. The namespace of a NAMESPACE/NAME becomes that of `-n`."""
    parser, _ = parsers()
    options = parser.parse_args(argv)
    if options.output == "csv" and options.command != "report":
        parser.error("only report has -o csv")
    if "name" in options:
        namespace, options.name = options.name
        if namespace:
            options.namespace, options.all_namespaces = namespace, False
    if options.all_namespaces and options.command not in LISTS:
        parser.error(f"{options.command} works in one namespace: -n instead of -A")
    if options.command == "request" and not (options.metric or options.budget or options.days):
        parser.error("say what you ask for, with --metric, --budget or --days")
    return options


def parsers() -> tuple[argparse.ArgumentParser, Mapping[str, argparse.ArgumentParser]]:
    """Returns the parser of the plugin, and that of each command."""
    parser = CommandParser("kubectl quota", description="Without a command: show.")
    add_common(parser)
    added = parser.add_subparsers(dest="command", metavar="COMMAND", title="commands")
    parser.set_defaults(command="show", quota=None)
    commands = {
        name: added.add_parser(name, help=about, description=about)
        for name, about in COMMANDS.items()
    }
    for name in ("extend", "request", "approve", "deny"):
        commands[name].add_argument("name", type=_name, metavar="[NAMESPACE/]NAME")
    _add_list_flags(commands)
    _add_expiry_flags(commands["expiring"], commands["extend"])
    _add_request_flags(commands["request"], commands["approve"], commands["deny"])
    commands["why"].add_argument(
        "-f", "--filename", required=True, metavar="FILE", help="YAML or JSON; -: stdin"
    )
    for command in commands.values():
        add_common(command, again=True)
    return parser, commands


def add_common(parser: argparse.ArgumentParser, *, again: bool = False) -> None:
    """Adds the options that kubectl has too. They are added `again` to each command, so they may follow it."""

    def default(value: object) -> Any:
        return argparse.SUPPRESS if again else value

    add = parser.add_argument_group("options as in kubectl").add_argument
    add("-n", "--namespace", default=default(None), metavar="NAMESPACE")
    add("-A", "--all-namespaces", action="store_true", default=default(False))
    add("-o", "--output", choices=("json", "yaml", "csv"), default=default(""))
    add_connection_flags(parser, again=again)


def _add_list_flags(commands: Mapping[str, argparse.ArgumentParser]) -> None:
    for name in LISTS:
        commands[name].add_argument("--quota", type=_quota, metavar=QUOTA, help="only this quota")
    add = commands["top"].add_argument
    add("--sort-by", metavar="METRIC", help="such as gpu; the largest comes first. With --by: cpu")
    add("--by", type=_grouping, metavar="GROUP", help=f"rank all of a quota by {_GROUPINGS}")
    add(
        "--limit", type=positive, default=DEFAULT_LIMIT, metavar="N",
        help=f"how many objects or groups the server picks; default: {DEFAULT_LIMIT}",
    )  # fmt: skip
    add = commands["report"].add_argument
    add("--month", metavar="YYYY-MM", help="in UTC; default: this one")
    add("--quarter", metavar="YYYY-QN", help="a calendar quarter, such as 2026-Q4")
    add("--from", metavar="YYYY-MM-DD", help="the first day of any range")
    add("--to", metavar="YYYY-MM-DD", help="its last day; default: today")


def _add_expiry_flags(expiring: argparse.ArgumentParser, extend: argparse.ArgumentParser) -> None:
    add = expiring.add_mutually_exclusive_group().add_argument
    add("--days", type=positive, default=7, metavar="N", help="how far to look ahead; default: 7")
    add("--until", type=_time, metavar="DATE", help=_DATE)
    add = extend.add_mutually_exclusive_group().add_argument
    add("--days", type=positive, metavar="N", help="days to add to its present expiration")
    add("--until", type=_time, metavar="DATE", help=_DATE)
    extend.add_argument("--claim", action="store_true", help="the claim, if a cluster has its name")


def _add_request_flags(
    request: argparse.ArgumentParser,
    approve: argparse.ArgumentParser,
    deny: argparse.ArgumentParser,
) -> None:
    request.add_argument(
        "--quota", required=True, type=_quota, metavar=QUOTA, help="as `kubectl quota` shows it"
    )
    request.add_argument("--reason", required=True, metavar="TEXT", help="for the sponsor")
    approve.add_argument("-y", "--yes", action="store_true", help="do not ask; for scripts")
    approve.add_argument(
        "--quota", type=_quota, metavar=QUOTA, help="read the request from this quota's usage"
    )
    approve.epilog = "What you leave out is granted as requested. An amount of 0 grants none."
    for add in (approve.add_argument, deny.add_argument):
        add("--uid", default="", help="fail if the request no longer has this metadata.uid")
        add("--message", default="", metavar="TEXT", help="an explanation for the project")
    amounts = {
        "--metric": "on top of the limit, such as gpu=2; repeatable",
        "--budget": "on top of the budget, such as gpu=100 for 100 GPU hours; repeatable",
    }
    for add, days in ((request.add_argument, positive), (approve.add_argument, non_negative)):
        for flag, about in amounts.items():
            add(flag, action="append", default=[], type=_amount, metavar=AMOUNT, help=about)
        add("--days", type=days, metavar="N", help="additional lifetime of clusters, in days")
        add("--until", type=_time, metavar="DATE", help=f"the end of the grant, {_DATE}")


def _grouping(text: str) -> str:
    if text != OBJECT and not is_grouping(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not {_GROUPINGS}")
    return text


def _time(text: str) -> datetime:
    try:
        return parse_time(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a date such as 2027-03-31") from None


def _amount(text: str) -> tuple[str, str]:
    name, _, amount = text.partition("=")
    if not name or parsed_nanos(amount) is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not {AMOUNT}, such as gpu=2 or memory=8Gi")
    return metric_named(name), amount


def _name(text: str) -> tuple[str, str]:
    namespace, _, name = text.rpartition("/")
    if not name:
        raise argparse.ArgumentTypeError(f"{text!r} is neither NAME nor NAMESPACE/NAME")
    return namespace, name


def _quota(text: str) -> tuple[str, str]:
    namespace, _, name = text.partition("/")
    if not (namespace and name):
        raise argparse.ArgumentTypeError(f"{text!r} is not {QUOTA}; see `kubectl quota`")
    return namespace, name
