"""The commands and options of `kubectl quota`. Shell completion uses an option's metavar to decide what to offer."""

import argparse
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any, Final, Literal

from apis.garden.v1beta1.common.amounts import parsed_nanos
from apis.garden.v1beta1.common.metric_names import canonical_name, is_gpu
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.correction import DATE_FORMS, days_of
from apis.garden.v1beta1.reports.groupings import BY_ITEM, BY_NAMESPACE, Groupings
from apis.garden.v1beta1.reports.refusal import DEFAULT_DAYS, KEPT_DAYS
from apis.meta.types.selectors import LabelSelector
from quotaapi.cli.connection_flags import add_connection_flags
from quotaapi.cli.kubectl_quota.help import COMMAND_GROUPS, COMMANDS, EXAMPLES, OVERVIEW, OVERVIEW_EXAMPLES
from quotaapi.cli.parser import CommandParser, StoreOnce, non_negative, positive
from quotaapi.cli.suggestion_flags import add_suggestion_flags
from quotaapi.console.plugin.output.words import parse_time
from quotaapi.console.text.names import metric_named

_SELECTING: Final = ("show", "top", "expiring", "requests", "report")
"""The commands that can choose quotas by their labels."""

_LISTS: Final = (*_SELECTING, "refusals")
"""The commands that print lists, and therefore support `--all-namespaces`."""

PROGRAM: Final = "kubectl quota"
QUOTA: Final = "NAMESPACE/NAME"
AMOUNT: Final = "METRIC=AMOUNT"
BILL_GROUP: Final = "GROUPING"
USAGE_GROUP: Final = "GROUP"
_DATE: Final = "a date such as 2027-03-31 (the end of that day in UTC), or an RFC 3339 time"
_NAMESPACE_HELP: Final = {
    "correct": "the namespace to credit or charge",
    "suggest": "the namespace of the suggested quotas; defaults to that of your context",
    # The flag has no effect here, but an alias may pass it to every command.
    "options": argparse.SUPPRESS,
    "version": argparse.SUPPRESS,
}


def parse(argv: Sequence[str] | None) -> argparse.Namespace:
    """Parses the command line, or exits with code 2.

    The result is normalized in three ways:

    * If an argument has the form NAMESPACE/NAME, its namespace overrides `-n`.
    * `quota` contains the value of either `--quota` or `-l`.
    * `-o wide` sets `wide`, and leaves `output` empty.
    """
    parser, commands = parsers()
    options, unknown = parser.parse_known_args(argv)
    command = commands[options.command]
    if options.command == "options":
        command.print_help()
        parser.exit()
    if unknown:
        command.error(f"unrecognized arguments: {' '.join(unknown)}")
    if "name" in options:
        namespace, options.name = options.name
        # Next to NAMESPACE/NAME, -n can only mean the namespace in which the user manages quotas.
        options.home = options.namespace if namespace else None
        if namespace:
            options.namespace = namespace
            options.all_namespaces = False
    if fault := _fault(options):
        command.error(fault)
    options.quota = options.quota or options.selector
    options.wide = options.output == "wide"
    options.output = "" if options.wide else options.output
    return options


def _formats(command: str) -> tuple[str, ...]:
    """Returns the values of `-o` for a command, or all of them if the command isn't known yet."""
    if command in ("", "report"):
        return ("wide", "json", "yaml", "csv", "focus")
    if command in _LISTS:
        return ("wide", "json", "yaml")
    return () if command in ("options", "version") else ("json", "yaml")


def _fault(options: argparse.Namespace) -> str:
    if options.output and options.output not in _formats(options.command):
        return f"-o {options.output} doesn't work with {options.command}"
    if options.output == "focus" and options.by not in (BY_NAMESPACE, BY_ITEM):
        return "-o focus has one row for each namespace, day and line item: leave out --by"
    if options.command == "report" and options.currency and options.output != "focus":
        return "--currency is only for -o focus"
    # A correction cannot be deleted, so it must not go to the context's namespace by accident.
    if options.command == "correct" and not (options.undo or (options.namespace and options.date and options.metric)):
        return "say what was wrong with -n NAMESPACE, --date and --metric, or name a correction with --undo"
    if options.all_namespaces and options.command == "suggest":
        return "suggest always reads all namespaces: leave out -A, and use -n to say where the quotas go"
    if options.all_namespaces and options.command not in _LISTS:
        return f"{options.command} works in one namespace: use -n instead of -A"
    if options.selector and (options.quota or options.which or options.command not in _SELECTING):
        return f"-l only works with {', '.join(_SELECTING)}, and not together with a quota's name"
    if options.command == "request" and not (options.metric or options.budget or options.days):
        return "say what you need, with --metric, --budget or --days"
    return _repeated_amount(options) if options.command in ("request", "approve", "correct") else ""


def _repeated_amount(options: argparse.Namespace) -> str:
    for flag in ("metric", "budget"):
        counts = Counter(canonical_name(metric) for metric, _ in getattr(options, flag, ()))
        if repeated := [metric for metric, count in counts.items() if count > 1]:
            return f"--{flag} names {repeated[0]} more than once: give one amount for each metric"
        # Unlike the other commands, `correct` has no quota that could tell whether these are the same metric.
        short_gpus = [metric for metric in counts if is_gpu(metric) and not metric.startswith("requests.")]
        if options.command == "correct" and "gpu" in counts and short_gpus:
            return f"--{flag} names GPUs more than once: use the bill's names, such as requests.{short_gpus[0]}"
    return ""


def parsers() -> tuple[CommandParser, Mapping[str, CommandParser]]:
    """Returns the plugin's top-level parser, and the parser of each subcommand by name."""
    parser = CommandParser(
        PROGRAM, description=OVERVIEW, examples=OVERVIEW_EXAMPLES, commands=COMMAND_GROUPS, usage="[COMMAND] [options]"
    )
    added = parser.add_subparsers(dest="command", metavar="COMMAND", prog=PROGRAM)
    parser.set_defaults(command="show", quota=None, which=None)
    commands = {
        name: added.add_parser(name, description=f"{about}.", examples=EXAMPLES.get(name))
        for name, about in COMMANDS.items()
    }
    for command in (parser, *commands.values()):
        # By default, argparse would silently drop all but the last value of a repeated flag.
        command.register("action", None, StoreOnce)
    add_common(parser)
    commands["show"].add_argument("which", nargs="?", type=_name, metavar="[NAMESPACE/]NAME")
    commands["version"].add_argument("--client", action="store_true", help="print only the plugin's version")
    for name in ("extend", "request", "approve", "deny"):
        commands[name].add_argument("name", type=_name, metavar="[NAMESPACE/]NAME")
    _add_list_flags(commands)
    _add_bill_flags(commands["report"])
    _add_correction_flags(commands["correct"])
    commands["refusals"].add_argument(
        "--days",
        type=positive,
        metavar="N",
        help=f"how far to look back, up to {KEPT_DAYS} days; defaults to {DEFAULT_DAYS}",
    )
    _add_expiry_flags(commands["expiring"], commands["extend"])
    _add_request_flags(commands["request"], commands["approve"], commands["deny"])
    add_suggestion_flags(commands["suggest"])
    _add_why_flags(commands["why"])
    commands["options"].prog = PROGRAM
    commands["options"].usage = parser.usage
    for name, command in commands.items():
        add_common(command, name)
    parser.epilog = f'Use "{PROGRAM} COMMAND --help" for more information about a command.\n{parser.epilog}'
    return parser, commands


def add_common(parser: CommandParser, command: str = "") -> None:
    """Adds the flags that the plugin has in common with kubectl.

    Call this for the top-level parser, and again for the parser of each subcommand. Users can then put the
    flags before or after the subcommand. As in kubectl, an empty value stands for the default.
    """

    def add(*flags: str, unset: object, **options: Any) -> None:
        parser.add_argument(*flags, default=argparse.SUPPRESS if command else unset, allow_empty=True, **options)

    about = _NAMESPACE_HELP.get(command, "the namespace; defaults to that of your context")
    add("-n", "--namespace", unset=None, type=lambda name: name or None, metavar="NAMESPACE", help=about)
    if formats := _formats(command):
        about = "the output format; wide shows all columns" if "wide" in formats else "the output format"
        add("-o", "--output", action="store", unset="", choices=(*formats, ""), metavar="|".join(formats), help=about)
    if not command or command in _LISTS:
        add("-A", "--all-namespaces", unset=False, action="store_true", help="look in all namespaces")
        add("--no-headers", unset=False, action="store_true", help="print tables without headings")
    if not command or command in _SELECTING:
        add(
            "-l",
            "--selector",
            unset=None,
            type=_selector,
            help="include only the quotas that match this label selector",
        )
    add_connection_flags(parser, PROGRAM, again=bool(command), listed=command == "options")


def _add_why_flags(why: CommandParser) -> None:
    why.usage = "(TYPE/NAME | -f FILE) [options]"
    add = why.add_alternatives(required=True)
    add("stored", nargs="?", type=_typed_name, metavar="TYPE/NAME")
    add(
        "-f",
        "--filename",
        dest="filenames",
        action="extend",
        type=_filenames,
        metavar="FILE",
        help="a YAML or JSON manifest, a directory of them, or - for standard input; can be repeated",
    )
    why.add_argument("-R", "--recursive", action="store_true", help="also read the subdirectories of -f")


def _add_list_flags(commands: Mapping[str, CommandParser]) -> None:
    for name in _LISTS[1:]:
        commands[name].add_argument(
            "--quota", type=_quota, metavar=QUOTA, help="include only this quota and its children"
        )
    add = commands["top"].add_argument
    add(
        "--sort-by",
        default="",
        metavar="METRIC",
        help="sort by 'name', or by a metric such as gpu; defaults to cost if there are prices",
    )
    add(
        "--by",
        type=partial(_grouping, Groupings.USAGE),
        metavar=USAGE_GROUP,
        help=f"what each row stands for: {Groupings.USAGE.text}",
    )
    add("--limit", type=positive, default=50, metavar="N", help="the number of rows to show; defaults to %(default)s")


def _add_bill_flags(report: CommandParser) -> None:
    add = report.add_argument
    add(
        "--by",
        type=partial(_grouping, Groupings.BILL),
        default=BY_NAMESPACE,
        metavar=BILL_GROUP,
        help=f"what each row stands for: {Groupings.BILL.text}; defaults to %(default)s",
    )
    add("--month", metavar="YYYY-MM", help="a month in UTC, or 'last' for the previous one; defaults to this month")
    add("--quarter", metavar="YYYY-QN", help="a quarter such as 2026-Q4, or 'last' for the previous one")
    add("--from", metavar="YYYY-MM-DD", help="the first day of a range")
    add("--to", metavar="YYYY-MM-DD", help="the last day of the range; defaults to today")
    add(
        "--unused",
        metavar="METRIC",
        help="rank quotas by their unused limit for a metric, such as gpu; the default period is the last 30 days",
    )
    add("--currency", type=_currency, metavar="CODE", help="the currency for -o focus, if the server has none")


def _add_correction_flags(correct: CommandParser) -> None:
    correct.usage = f"(-n NAMESPACE --date DATE --metric {AMOUNT} | --undo NAME) --reason TEXT [options]"
    add = correct.add_argument
    add("--date", type=_day_or_month, metavar="DATE", help="the day (YYYY-MM-DD) or month (YYYY-MM) that was wrong")
    add(
        "--metric",
        default=[],
        action="append",
        type=_amount,
        metavar=AMOUNT,
        help="the spending to add: cost=-50 credits 50, and requests.nvidia.com/gpu=-8 credits 8 GPU hours; "
        "can be repeated",
    )
    add("--reason", required=True, metavar="TEXT", help="the reason, which appears on the bill")
    add(
        "--name",
        dest="correction_name",
        default="",
        metavar="NAME",
        help="the name of the correction; by default, it is derived from the other flags",
    )
    add(
        "--quota",
        dest="budget_quotas",
        action="append",
        type=_quota_or_none,
        metavar=QUOTA,
        help="a quota whose budget or cloud account to correct, or 'none'; can be repeated; "
        "defaults to the namespace's quotas on --date",
    )
    add("--undo", metavar="NAME", help="reverse this correction")
    add("-y", "--yes", action="store_true", help="don't ask for confirmation")
    add("--dry-run", action="store_true", help="show the changes, but do not store them")


def _add_expiry_flags(expiring: CommandParser, extend: CommandParser) -> None:
    expiring.add_argument(
        "--days", type=positive, default=7, metavar="N", help="how many days to look ahead; defaults to 7"
    )
    add = extend.add_alternatives()
    add("--days", type=positive, metavar="N", help="the number of days to add to the expiration time")
    add("--until", type=_time, metavar="DATE", help=f"the new expiration time: {_DATE}")
    extend.add_argument("--claim", action="store_true", help="extend the claim, even if a cluster has the same name")


def _add_request_flags(request: CommandParser, approve: CommandParser, deny: CommandParser) -> None:
    request.add_argument(
        "--quota", type=_quota, metavar=QUOTA, help="the quota to raise; defaults to the one with the least headroom"
    )
    request.add_argument("--reason", required=True, metavar="TEXT", help="why you need it, for the quota's owner")
    approve.add_argument("-y", "--yes", action="store_true", help="don't ask for confirmation")
    approve.add_argument(
        "--quota",
        type=_quota,
        metavar=QUOTA,
        help="the request's quota or its parent, if you can't read requests in its namespace",
    )
    for add in (approve.add_argument, deny.add_argument):
        add("--uid", default="", help="fail if the request no longer has this metadata.uid")
        add("--message", allow_empty=True, metavar="TEXT", help="an explanation for the team")
    amounts = {
        "--metric": "a limit increase to {}, such as requests.cpu=8; can be repeated",
        "--budget": "a budget increase to {}, such as cost=500, or gpu=100 for 100 GPU hours; can be repeated",
    }
    for add, verb, days in ((request.add_argument, "request", positive), (approve.add_argument, "grant", non_negative)):
        for flag, about in amounts.items():
            add(flag, action="append", default=[], type=_amount, metavar=AMOUNT, help=about.format(verb))
        add("--days", type=days, metavar="N", help="additional lifetime of trial clusters, in days")
    about = f"when the grant ends: {_DATE}"
    request.add_argument("--until", type=_time, metavar="DATE", help=about)
    about += "; '' resets it to the requested date, or to none"
    approve.add_argument("--until", type=_time_or_empty, allow_empty=True, metavar="DATE", help=about)


def _grouping(offered: Groupings, text: str) -> str:
    if not offered.has(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not {offered.text}")
    return text


def _filenames(text: str) -> list[str]:
    """Splits a comma-separated list of files, as kubectl does."""
    names = text.split(",")
    if not all(names):
        raise argparse.ArgumentTypeError(f"{text!r} has an empty file name")
    return names


def _currency(text: str) -> str:
    if not re.fullmatch("[A-Z]{3}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not an ISO 4217 code such as EUR or USD")
    return text


def _day_or_month(text: str) -> str:
    try:
        days_of(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not {DATE_FORMS}") from None
    return text


def _selector(text: str) -> LabelSelector | None:
    try:
        return LabelSelector.parse(text) if text else None
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _time(text: str) -> datetime:
    try:
        return parse_time(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a date such as 2027-03-31") from None


def _time_or_empty(text: str) -> datetime | Literal[""]:
    return _time(text) if text else ""


def _amount(text: str) -> tuple[str, str]:
    name, _, amount = text.partition("=")
    if not name or parsed_nanos(amount) is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not {AMOUNT}, such as gpu=2 or memory=8Gi")
    return metric_named(name), amount


def _name(text: str) -> tuple[str, str]:
    namespace, slash, name = text.rpartition("/")
    if not name or (slash and not namespace):
        raise argparse.ArgumentTypeError(f"{text!r} is neither NAME nor NAMESPACE/NAME")
    return namespace, name


def _typed_name(text: str) -> tuple[str, str]:
    type_name, _, name = text.partition("/")
    if not (type_name and name):
        raise argparse.ArgumentTypeError(f"{text!r} is not TYPE/NAME, such as job/train; to check a file, use -f")
    return type_name, name


def _quota(text: str) -> QuotaRef:
    namespace, _, name = text.partition("/")
    if not (namespace and name):
        raise argparse.ArgumentTypeError(f"{text!r} is not {QUOTA}, as `kubectl quota` prints it")
    return QuotaRef(namespace, name)


def _quota_or_none(text: str) -> str:
    return text if text == "none" else str(_quota(text))
