"""The argument parser, argument types and checks that all commands share."""

import argparse
import atexit
import gc
import re
from collections.abc import Callable, Iterable, Mapping
from errno import EACCES, EISDIR
from functools import partial
from ipaddress import ip_address
from os import R_OK, access, strerror
from pathlib import Path
from typing import Any, NoReturn
from urllib.parse import urlsplit

from apis.meta.types.times import parse_duration
from quotaapi import __version__

GC_THRESHOLDS = (10_000, 5, 20)
"""The thresholds for Python's garbage collector.

With Python 3.11's defaults, garbage collection takes a fifth of the import time, and an eighth of the time of
a server that is creating Shoots. With these thresholds, it takes about 1% of that server's time.
"""

_SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount/token")

AddArgument = Callable[..., argparse.Action]


class CommandParser(argparse.ArgumentParser):
    """An ArgumentParser that reports a usage error in a single line, which points to `--help`.

    argparse can't list a parser's arguments, so this class keeps them in `arguments`, for shell completion. To
    include those of a group, create it with `add_section` or `add_alternatives`.
    """

    def __init__(self, prog: str, **options: Any) -> None:
        self.arguments: list[argparse.Action] = []
        # `add_parser` also creates subcommands with this class, and passes options that vary between Python
        # versions.
        super().__init__(prog, allow_abbrev=False, **options)
        self.add_argument("--version", action="version", version=__version__, help="print the version and exit")

    def add_argument(self, *names: str, **options: Any) -> argparse.Action:
        return self._record(super().add_argument, *names, **options)

    def add_section(self, title: str) -> AddArgument:
        """Starts a section of the help, and returns the function that adds an argument to it."""
        return partial(self._record, self.add_argument_group(title).add_argument)

    def add_alternatives(self, *, required: bool = False) -> AddArgument:
        """Starts a group of mutually exclusive arguments, and returns the function that adds one."""
        return partial(self._record, self.add_mutually_exclusive_group(required=required).add_argument)

    def _record(self, add: AddArgument, *names: str, **options: Any) -> argparse.Action:
        argument = add(*names, **options)
        self.arguments.append(argument)
        return argument

    def error(self, message: str) -> NoReturn:
        """Prints a usage error, and exits with code 2."""
        self.exit(2, f"{self.prog}: {message}; see `{self.prog} --help` for usage\n")


class StoreOnce(argparse.Action):
    """Stores an option's value, and refuses a second one, where a user might expect the two to be combined."""

    def __call__(
        self, _parser: argparse.ArgumentParser, options: argparse.Namespace, value: object, _flag: str | None = None
    ) -> None:
        given = vars(options).setdefault("given_once", set())
        if self.dest in given:
            raise argparse.ArgumentError(self, "can only be given once")
        given.add(self.dest)
        setattr(options, self.dest, value)


def non_negative(text: str) -> int:
    """Parses an option that is an integer of at least 0."""
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not a non-negative integer")
    return int(text)


def positive(text: str) -> int:
    """Parses an option that is an integer of at least 1."""
    number = non_negative(text)
    if not number:
        raise argparse.ArgumentTypeError("must be at least 1")
    return number


def duration(text: str) -> float:
    """Parses a Go duration, and returns seconds. A plain number means seconds, as in some kube-apiserver flags."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return float(text)
    try:
        return parse_duration(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def interval(text: str) -> float:
    """Parses a duration that must be greater than 0, and returns seconds."""
    seconds = duration(text)
    if seconds <= 0:
        raise argparse.ArgumentTypeError("must be greater than 0; this cannot be turned off")
    return seconds


def address(text: str) -> tuple[str, int]:
    """Parses an address of the form IP:PORT. If the port is omitted, it is 0."""
    try:
        url = urlsplit(f"//{text}")
        return str(ip_address(url.hostname or "")), url.port or 0
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} must be an address such as 127.0.0.1:8080") from None


def unreadable_files(files: Iterable[tuple[str, Path]]) -> list[str]:
    """Checks `(option, path)` pairs, and returns an error message for each file that can't be read."""
    faults = []
    for option, path in files:
        try:
            # Don't open the file, because it may be a pipe, which can only be read once.
            if path.is_dir():
                raise IsADirectoryError(EISDIR, strerror(EISDIR))
            path.stat()
            if not access(path, R_OK):
                raise PermissionError(EACCES, strerror(EACCES))
        except OSError as error:
            faults.append(f"{option} {path}: {error.strerror}")
    return faults


def has_service_account(environ: Mapping[str, str]) -> bool:
    """Returns whether this process runs in a pod that has a service account's token."""
    return bool(environ.get("KUBERNETES_SERVICE_HOST")) and _SERVICE_ACCOUNT.is_file()


def collect_garbage_rarely() -> None:
    """Tunes the garbage collector for a short command, most of whose objects come from imports and never die."""
    gc.set_threshold(200_000, *GC_THRESHOLDS[1:])
    atexit.register(gc.freeze)  # Python would otherwise visit all of them again as it exits.
