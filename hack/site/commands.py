"""Generates a page for each command, from the parser that answers its `--help`.

Sphinx's extensions for argparse don't fit, because they can't see a `CommandParser`'s sections and examples.
"""

import argparse
import re
from contextlib import suppress
from typing import Final
from unittest.mock import patch

from hack.site.markup import entry, prose, section
from quotaapi.__main__ import COMMAND_GROUPS, main
from quotaapi.cli import help_format
from quotaapi.cli.kubectl_quota.flags import parse
from quotaapi.cli.kubectl_quota.help import COMMANDS
from quotaapi.cli.parser import CommandParser

PROGRAMS: Final = {
    "kubectl quota": list(COMMANDS),
    "quotaapi": [name for group in COMMAND_GROUPS.values() for name in group],
}


def command_pages() -> dict[str, str]:
    """Returns each command's page by its title, such as `quotaapi serve`, in alphabetical order."""
    commands = sorted(f"{program} {name}" for program, names in PROGRAMS.items() for name in names)
    return {command: _page(command, parser_of(command)) for command in commands}


def parser_of(command: str) -> CommandParser:
    """Returns the parser that answers a command's `--help`. Most commands only build it when they run."""
    program, *words = f"{command} --help".removeprefix("kubectl ").split()
    with (
        patch.object(CommandParser, "print_help", autospec=True, side_effect=SystemExit) as print_help,
        suppress(SystemExit),
    ):
        (main if program == "quotaapi" else parse)(words)
    parser: CommandParser = print_help.call_args.args[0]
    return parser


def _page(command: str, parser: CommandParser) -> str:
    examples = [f"{prose(purpose)}:\n\n{_shell(parser, words)}" for words, purpose in parser.examples.items()]
    blocks = [
        f"# {command}",
        prose(help_format.capitalized(parser.description or "")),
        f"**Usage:** `{parser.synopsis}`",
        *section("Examples", examples),
    ]
    for title, arguments in parser.sections.items():
        blocks += section(title, _entries(arguments))
    blocks.append(re.sub(r'"([a-z ]+ options)"', _link, prose(parser.epilog or "")))
    return "\n\n".join(blocks) + "\n"


def _entries(arguments: list[argparse.Action]) -> list[str]:
    return [entry(f"`{name}`", prose(about)) for name, about in help_format.described(arguments)]


def _shell(parser: CommandParser, words: str) -> str:
    return f"```shell\n{parser.prog} {words}".rstrip() + "\n```"


def _link(command: re.Match[str]) -> str:
    return f'[`{command[1]}`](../commands.md "{command[1]}")'
