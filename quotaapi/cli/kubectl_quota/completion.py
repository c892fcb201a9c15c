"""Shell completion for `kubectl quota`. kubectl finds this program on the PATH as `kubectl_complete-quota`.

The arguments are the words that follow `quota` on the command line. The last word is the one being typed, and
may be empty. The program prints one candidate per line. It ends the output with a colon and one of Cobra's
ShellCompDirectives.
"""

import argparse
import asyncio
import sys
from collections.abc import Sequence
from contextlib import redirect_stderr
from dataclasses import dataclass
from io import StringIO
from typing import Final

from quotaapi.cli.connection_flags import kubeconfig_of, overrides_of
from quotaapi.cli.kubectl_quota.flags import AMOUNT, BILL_GROUP, QUOTA, USAGE_GROUP, add_common, parsers
from quotaapi.cli.kubectl_quota.help import COMMANDS
from quotaapi.cli.parser import CommandParser, collect_garbage_rarely
from quotaapi.kube.errors import KubeError
from quotaapi.kube.kube_api import ClusterAccessError

FILES: Final = 0
NO_SPACE: Final = 2
NO_FILES: Final = 4

_SECONDS: Final = 3
"""The timeout for looking up names on the server, during which the user's shell is blocked."""
_POSITIONAL: Final = {"approve": "REQUEST", "deny": "REQUEST", "extend": "CLUSTER", "show": QUOTA}
_LOOKED_UP: Final = ("NAMESPACE", "METRIC", QUOTA, AMOUNT, BILL_GROUP, USAGE_GROUP, *_POSITIONAL.values())


@dataclass(frozen=True, slots=True)
class Slot:
    """Describes what can be typed at the cursor.

    `words` lists the choices if they are fixed. Otherwise, `metavar` names the type of value, such as
    NAMESPACE.
    """

    words: Sequence[str] = ()
    metavar: str = ""


def main(argv: Sequence[str] | None = None) -> int:
    collect_garbage_rarely()
    *before, typed = (sys.argv[1:] if argv is None else argv) or [""]
    if typed.startswith("--") and "=" in typed:
        flag, _, typed = typed.partition("=")
        before.append(flag)
    slot = slot_after(before, typed)
    words = _look_up(slot.metavar, before) if slot.metavar in _LOOKED_UP else slot.words
    directive = {"FILE": FILES, AMOUNT: NO_FILES | NO_SPACE}.get(slot.metavar, NO_FILES)
    lines = [*sorted({word for word in words if word.startswith(typed)}), f":{directive}"]
    sys.stdout.write("\n".join(lines) + "\n")
    return 0


def slot_after(before: Sequence[str], typed: str) -> Slot:
    """Determines what can be typed at the cursor.

    `before` contains the complete words on the command line, and `typed` is the beginning of the current
    word.
    """
    parser, commands = parsers()
    connection = _flags(commands["options"])
    flags = _flags(parser) | connection
    command = ""
    arguments = 0
    awaited: Slot | None = None
    for word in before:
        if awaited:
            awaited = None
        elif word.startswith("-"):
            awaited = flags.get(word)
        elif not command and word in commands:
            command = word
            flags = _flags(commands[word]) | connection
        else:
            arguments += 1
    if awaited:
        return awaited
    if typed.startswith("-"):
        return Slot([*flags, "--help"])
    if not command:
        return Slot([f"{name}\t{about}" for name, about in COMMANDS.items()])
    return Slot(metavar="" if arguments else _POSITIONAL.get(command, ""))


def _flags(parser: CommandParser) -> dict[str, Slot | None]:
    """Maps each flag that isn't hidden to the slot for its value, or to None if it takes no value."""
    return {
        flag: _value_of(argument)
        for argument in parser.arguments
        if argument.help != argparse.SUPPRESS
        for flag in argument.option_strings
    }


def _value_of(argument: argparse.Action) -> Slot | None:
    if argument.nargs == 0:
        return None
    return Slot(tuple(filter(None, argument.choices or ())), str(argument.metavar or ""))


def _look_up(metavar: str, before: Sequence[str]) -> list[str]:
    """Fetches completions from the server. Errors and warnings are dropped, as they would garble the command line."""
    parser = CommandParser("kubectl quota")
    add_common(parser)
    complete = before[:-1] if before[-1] in ("-n", "--namespace") else before
    with redirect_stderr(StringIO()):
        try:
            options, _ = parser.parse_known_args(complete)
            return asyncio.run(_connected(metavar, options))
        except ClusterAccessError, KubeError, OSError, SystemExit:
            return []


async def _connected(metavar: str, options: argparse.Namespace) -> list[str]:
    # These take a second to import, and aren't needed for completing commands and flags.
    from quotaapi.console.plugin.completion import names
    from quotaapi.console.plugin.session import connect

    namespace = "" if options.all_namespaces else options.namespace
    async with asyncio.timeout(_SECONDS), connect(kubeconfig_of(options), overrides_of(options), namespace) as session:
        return await names(session, metavar)
