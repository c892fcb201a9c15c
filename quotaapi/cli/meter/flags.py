"""The options of `quotaapi meter`."""

import argparse
import os
from collections.abc import Sequence
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from apis.garden.v1beta1.quotaclaim_fields import CLUSTER_LENGTH
from apis.meta.types import names
from quotaapi.cli.parser import (
    CommandParser,
    address,
    duration,
    has_service_account,
    interval,
    unreadable_files,
)
from quotaapi.meter.settings import HOLD_SECONDS

_ABOUT = (
    "Charge the objects of a cluster on quotas, as the Meters at the server say. The meter installs a webhook that "
    "refuses what does not fit. To only look, run `quotaapi observe`. docs/meter.md explains the rest."
)


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """Returns the options, or exits with code 2."""
    parser = CommandParser("quotaapi meter", description=_ABOUT)
    for add in (_add_what, _add_webhook, _add_process):
        add(parser)
    options = parser.parse_args(arguments)
    files = {"--kubeconfig": options.kubeconfig, "--quota-kubeconfig": options.quota_kubeconfig}
    if faults := unreadable_files((flag, path) for flag, path in files.items() if path):
        parser.error(faults[0])
    if options.shoot and not options.quota_kubeconfig:
        parser.error("--shoot needs --quota-kubeconfig: the Shoot is stored outside its cluster")
    if options.try_files and len(options.try_files) < 2:
        parser.error("--try needs a file with Meters, and at least one with objects")
    needs_address = not (options.observe or options.uninstall or options.try_files)
    if needs_address and (fault := _complete_address(options)):
        parser.error(fault)
    return options


def _complete_address(options: argparse.Namespace) -> str:
    """Fills in how kube-apiserver reaches the meter. Returns what is missing, or an empty string."""
    if options.service:
        options.listen = options.listen or ("0.0.0.0", 8443)  # noqa: S104 -- a pod's own addresses
        return ""
    if not options.listen:
        in_pod = "--service NAME, " if has_service_account(os.environ) else ""
        return (
            f"kube-apiserver has to call the meter: give {in_pod}--listen IP:PORT and the --url at which it reaches "
            "that port, or --observe to count without a webhook"
        )
    host, port = options.listen
    if not port:
        return "--listen needs a port"
    if not options.url and ip_address(host).is_unspecified:
        return f"--listen {host} needs --url or --service, at which kube-apiserver reaches the port"
    options.url = options.url or f"https://{f'[{host}]' if ':' in host else host}:{port}"
    return ""


def _add_what(parser: CommandParser) -> None:
    add = parser.add_argument
    add(
        "--kubeconfig", type=Path, metavar="FILE",
        help="the cluster to meter (default: $KUBECONFIG, then ~/.kube/config, then the pod's service account)",
    )  # fmt: skip
    add(
        "--quota-kubeconfig", type=Path, metavar="FILE",
        help="the server that has the quotas and Meters (default: the same cluster)",
    )  # fmt: skip
    add(
        "--cluster", type=_cluster, default="", metavar="NAME",
        help="the cluster's name in claims and in the status of Meters (default: the uid of kube-system)",
    )  # fmt: skip
    add(
        "--shoot", type=_shoot, metavar="NAMESPACE/NAME",
        help="the Shoot that this cluster is; all objects are charged in its project, on its binding",
    )  # fmt: skip
    add(
        "--exclude-namespace", type=_label, action="append", default=[], metavar="NAME",
        help="never meter this namespace, such as that of the server's etcd; repeatable. kube-system and the "
        "namespaces of meter and server are always excluded",
    )  # fmt: skip
    mode = parser.add_mutually_exclusive_group().add_argument
    mode(
        "--observe", action="store_true",
        help="only count: refuse nothing and write nothing in the cluster, where list and watch suffice",
    )  # fmt: skip
    mode(
        "--uninstall", action="store_true",
        help="after all replicas have stopped: remove the webhook, release the cluster's claims, and exit. "
        "If the cluster is gone, name it with --cluster",
    )  # fmt: skip
    mode(
        "--try", type=Path, nargs="+", metavar=("METER.yaml", "OBJECT.yaml"), dest="try_files",
        help="print what the Meters in the first file charge for the objects in the others, and exit. "
        "It needs no cluster and no server",
    )  # fmt: skip


def _add_webhook(parser: CommandParser) -> None:
    group = parser.add_argument_group("the webhook")
    add = group.add_argument
    reached = group.add_mutually_exclusive_group().add_argument
    add(
        "--listen", type=address, metavar="IP:PORT",
        help="the HTTPS port for the webhook, /livez, /readyz and /metrics (default with --service: 0.0.0.0:8443)",
    )  # fmt: skip
    reached(
        "--url", type=_url, metavar="URL",
        help="where kube-apiserver reaches that port of any replica, without a proxy that ends TLS "
        "(default: the address of --listen)",
    )  # fmt: skip
    reached(
        "--service", type=_service, metavar="NAME[:PORT]",
        help="instead of --url: the Service in --namespace that leads to the replicas (default port: 443)",
    )  # fmt: skip
    add(
        "--namespace", type=_label, metavar="NAME",
        help="the meter's namespace in the cluster, where it keeps its certificate in a Secret "
        "(default: that of its pod, or outside the cluster, kube-system)",
    )  # fmt: skip
    add(
        "--hold", type=interval, default=HOLD_SECONDS, metavar="DURATION",
        help=f"how long room is held for an admitted write that has not appeared (default {HOLD_SECONDS:g}s). With "
        "less, a slow write can take a quota over its limit",
    )  # fmt: skip
    add(
        "--owner", default="", metavar="CLUSTERROLE",
        help="a ClusterRole that is installed with the meter. The webhook is deleted with it, and a meter that is "
        "stopped after that releases the cluster's claims",
    )  # fmt: skip


def _add_process(parser: CommandParser) -> None:
    add = parser.add_argument_group("the process").add_argument
    add(
        "--shutdown-delay", type=duration, default=0.0, metavar="DURATION",
        help="after SIGTERM, serve this long while /readyz fails, so that a Service or balancer can react (default 0s)",
    )  # fmt: skip
    add(
        "--logging-format", choices=("text", "json"), default="text",
        help="the format of the log: text or json, one object per line (default text)",
    )  # fmt: skip


def _label(text: str) -> str:
    if names.dns1123_label(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a name like team-blue")
    return text


def _cluster(text: str) -> str:
    if len(text) > CLUSTER_LENGTH or not text.isprintable():
        raise argparse.ArgumentTypeError(f"must be at most {CLUSTER_LENGTH} printable characters")
    return text


def _shoot(text: str) -> tuple[str, str]:
    namespace, _, name = text.partition("/")
    if names.dns1123_label(namespace) or names.dns1123_subdomain(name):
        raise argparse.ArgumentTypeError(f"{text!r} is not like garden-blue/dev")
    return namespace, name


def _service(text: str) -> tuple[str, int]:
    name, _, port = text.partition(":")
    if port and not (port.isdecimal() and 0 < int(port) < 2**16):
        raise argparse.ArgumentTypeError(f"{port!r} is not a port")
    return _label(name), int(port or 443)


def _url(text: str) -> str:
    try:
        url = urlsplit(text)
        usable = url.scheme == "https" and url.hostname and url.port != 0 and text.isascii()
        if usable and text.removesuffix("/") == f"https://{url.netloc}" and "@" not in text:
            return f"https://{url.netloc}"
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(f"{text!r} is not like https://meter.example.com:8443")
