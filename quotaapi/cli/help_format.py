"""Formats the parts of a command's help as kubectl does.

argparse's own layout differs between Python versions, and can only be changed through its private methods.
"""

import argparse
import shutil
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

_MIN_WIDTH: Final = 40
_MAX_WIDTH: Final = 100
_LOWERCASE_NAMES: Final = ("etcd", "kube-")


def capitalized(text: str) -> str:
    """Capitalizes the first word, unless it is a name such as etcd."""
    return text if text.startswith(_LOWERCASE_NAMES) else text[:1].upper() + text[1:]


def paragraph(text: str, prefix: str = "") -> str:
    """Wraps text for the terminal. The first line begins with `prefix`, and the others are aligned with it."""
    return textwrap.fill(
        capitalized(text),
        width=max(_MIN_WIDTH, min(shutil.get_terminal_size().columns, _MAX_WIDTH)),
        initial_indent=prefix,
        subsequent_indent=" " * len(prefix),
        break_long_words=False,
        break_on_hyphens=False,
    )


def example_section(program: str, examples: Mapping[str, str]) -> str:
    """Formats examples, which map a program's arguments to their purpose. The result is empty if there are none."""
    entries = [f"  # {purpose}\n  {program} {words}".rstrip() for words, purpose in examples.items()]
    return _section("Examples", entries)


def command_section(title: str, summaries: Mapping[str, str]) -> str:
    """Formats a group of commands, with one summary for each."""
    rows = [paragraph(summary, f"  {name:16}") for name, summary in summaries.items()]
    return "\n".join([f"{title}:", *rows])


def argument_section(title: str, arguments: Sequence[argparse.Action]) -> str:
    """Formats the arguments that aren't hidden. The result is empty if there are none."""
    return _section(title, [f"    {name}:\n{paragraph(about, ' ' * 8)}" for name, about in described(arguments)])


def described(arguments: Sequence[argparse.Action]) -> Iterator[tuple[str, str]]:
    """Yields the form, such as `-f, --filename FILE`, and the description of each argument that isn't hidden."""
    for argument in arguments:
        if argument.help and argument.help != argparse.SUPPRESS:
            name = " ".join(filter(None, (", ".join(argument.option_strings), _value(argument))))
            about = argument.help % {"default": argument.default}
            yield name, f"{capitalized(about)}."


def synopsis(arguments: Sequence[argparse.Action]) -> str:
    """Returns what follows a command's name in its usage line, such as `NAME --reason TEXT [options]`."""
    flags = [argument for argument in arguments if argument.option_strings]
    words = [_value(argument) for argument in arguments if not argument.option_strings]
    words += [f"{flag.option_strings[-1]} {_value(flag)}" for flag in flags if flag.required]
    if any(flag.help != argparse.SUPPRESS for flag in flags):
        words.append("[options]")
    return " ".join(words)


def _section(title: str, entries: Sequence[str]) -> str:
    return f"{title}:\n" + "\n\n".join(entries) if entries else ""


def _value(argument: argparse.Action) -> str:
    """Returns the placeholder for an argument's value, which is empty for a switch."""
    name = argument.metavar or "|".join(map(str, argument.choices or ())) or argument.dest.upper()
    first, further = name if isinstance(name, tuple) else (name, name)
    match argument.nargs:
        case 0:
            return ""
        case "?":
            return f"[{first}]"
        case "*":
            return f"[{first}...]"
        case "+":
            return f"{first} [{further}...]"
    return first
