"""kubectl's flags for choosing a cluster and a user, shared by all commands that connect to a cluster."""

import argparse
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, NoReturn

from apis.meta.values import Object
from quotaapi.cli.parser import CommandParser, duration, has_service_account
from quotaapi.kube.kube_api import TIMEOUT_SECONDS
from quotaapi.kube.kubeconfig import NO_OVERRIDES, Kubeconfig, Overrides, default_kubeconfig, existing_files

_FLAGS: Final = {
    "kubeconfig": (
        "FILE",
        "path to the kubeconfig file (default: $KUBECONFIG, then ~/.kube/config, then the pod's service account)",
    ),
    "context": ("NAME", "the kubeconfig context to use (default: the current context)"),
    "cluster": ("NAME", "the kubeconfig cluster to use"),
    "user": ("NAME", "the kubeconfig user to use"),
    "server": ("URL", "the address of kube-apiserver"),
    "certificate-authority": ("FILE", "CA certificates for verifying the server"),
    "tls-server-name": ("NAME", "the name to expect in the server's certificate"),
    "client-certificate": ("FILE", "a client certificate to authenticate with"),
    "client-key": ("FILE", "the private key of the client certificate"),
    "token": ("TOKEN", "a bearer token to authenticate with"),
    "as": ("USER", "a user to impersonate"),
    "as-uid": ("UID", "a uid to impersonate"),
}
_INSECURE: Final = "insecure-skip-tls-verify"
_OF_CLUSTER: Final = ("server", "certificate-authority", "tls-server-name", _INSECURE)
_OF_USER: Final = ("client-certificate", "client-key", "token", "as", "as-uid")
_UNBOUNDED_SECONDS: Final = 86400.0
"""The timeout that `--request-timeout=0` stands for. In kubectl, 0 means no timeout, and here it means one day."""

_RETRIES: Final = 10
"""How often kubectl repeats a request after a 429."""

_UNSUPPORTED: Final = {
    ("--username", "--password"): "kube-apiserver no longer has basic authentication",
    ("--as-user-extra",): "set as-user-extra in the kubeconfig",
    ("--cache-dir",): "nothing is cached",
    ("--disable-compression", "--match-server-version", "--warnings-as-errors", "-v", "--v"): (
        "it applies only to kubectl itself"
    ),
}


class _Unsupported(argparse.Action):
    """An argparse action that rejects an unsupported kubectl flag. `const` contains the reason."""

    def __call__(
        self, parser: argparse.ArgumentParser, _options: object, _value: object, flag: str | None = None
    ) -> NoReturn:
        parser.error(f"{flag} is not supported: {self.const}")


def print_connection_flags() -> None:
    """Prints the output of `quotaapi options`."""
    about = "These flags choose a cluster and a user, as in kubectl. A command's help says whether it accepts them."
    parser = CommandParser("quotaapi", description=about, usage="COMMAND [options]")
    add_connection_flags(parser, listed=True)
    parser.print_help()


def add_connection_flags(
    parser: CommandParser, program: str = "quotaapi", *, again: bool = False, listed: bool = False
) -> None:
    """Adds kubectl's connection flags to a parser. Unless they are `listed`, its help points to `PROGRAM options`.

    Set `again` if `parser` is for a subcommand, and its parent parser already has these flags. Users can then
    put the flags either before or after the subcommand.
    """
    if not listed:
        parser.epilog = f'Use "{program} options" for the connection flags, such as --context.'
    unset = argparse.SUPPRESS

    def add(*flags: str, about: str = "", **options: Any) -> None:
        options.setdefault("action", "store")  # The last value wins, so that users can override an alias.
        parser.add_argument(*flags, default=unset, help=about if about and listed else unset, **options)

    for name, (metavar, about) in _FLAGS.items():
        flags = ("-s", "--server") if name == "server" else (f"--{name}",)
        add(*flags, dest=name, allow_empty=True, metavar=metavar, about=about)  # As in kubectl, empty means unset.
    add(
        "--as-group",
        # Use a separate `dest`, or groups given after the subcommand would replace groups given before it.
        dest="later-groups" if again else "groups",
        action="append",
        metavar="GROUP",
        about="a group to impersonate; can be repeated",
    )
    about = f"how long to wait for each response, such as 30s; 0 means one day (default {TIMEOUT_SECONDS:g}s)"
    add("--request-timeout", type=duration, metavar="DURATION", about=about)
    about = "do not verify the server's certificate"
    add(f"--{_INSECURE}", dest=_INSECURE, action="store_true", about=about)
    for value, action in (("true", "store_true"), ("false", "store_false")):
        add(f"--{_INSECURE}={value}", dest=_INSECURE, action=action)
    for refused, why in _UNSUPPORTED.items():
        add(*refused, action=_Unsupported, nargs="?", allow_empty=True, const=why)


def overrides_of(options: argparse.Namespace) -> Overrides:
    given = vars(options)
    groups = [*given.get("groups", ()), *given.get("later-groups", ())]
    return Overrides(
        context=given.get("context", ""),
        cluster_name=given.get("cluster", ""),
        user_name=given.get("user", ""),
        cluster=_fields(given, _OF_CLUSTER),
        user=_fields(given, _OF_USER) | ({"as-groups": groups} if groups else {}),
        timeout_seconds=given.get("request_timeout", TIMEOUT_SECONDS) or _UNBOUNDED_SECONDS,
        retries=_RETRIES,
    )


def kubeconfig_of(options: argparse.Namespace) -> Kubeconfig | None:
    """Finds the kubeconfig as kubectl does. Returns None if the pod's service account should be used instead."""
    if given := vars(options).get("kubeconfig"):
        return Path(given)
    default = default_kubeconfig()
    is_unconfigured = not existing_files(default) and overrides_of(options) == NO_OVERRIDES
    return None if is_unconfigured and has_service_account(os.environ) else default


def _fields(given: Mapping[str, Any], names: tuple[str, ...]) -> Object:
    return {name: given[name] for name in names if given.get(name)}
