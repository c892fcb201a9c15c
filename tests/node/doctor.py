"""Runs `quotaapi doctor` on the node, and follows its advice."""

import re
import sys
from textwrap import indent

from tests.helpers.facts import mentions
from tests.node.node import Node, until


def diagnosis(node: Node) -> str:
    """Returns the command's output, after checking that its exit code matches."""
    done = node.attempt(sys.executable, "-m", "quotaapi", "doctor")
    assert done.returncode == int(done.stdout.startswith("error")), done.stdout + done.stderr
    return done.stdout


def first_error(node: Node) -> str:
    """Returns the first error together with its advice, or an empty string if there is no error."""
    found = re.match(r"error.*\n( .*\n)*", diagnosis(node))
    return found[0] if found else ""


def until_first_error(node: Node, *facts: str) -> str:
    """Waits until the first error mentions all the facts, and returns it."""
    finding = ""

    def mismatch() -> str:
        nonlocal finding
        finding = first_error(node)
        return "" if mentions(finding, *facts) else finding or "no error"

    until(mismatch, "")
    print(indent(finding, "doctor: "))  # noqa: T201 -- for the report of a later failure
    return finding


def follow(node: Node, finding: str) -> None:
    """Runs the commands in a finding's advice."""
    commands = re.findall(r"^ +\$ (.*)", finding, re.MULTILINE)
    assert commands, finding
    node.shell("\n".join(commands))
