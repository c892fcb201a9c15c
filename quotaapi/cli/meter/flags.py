"""The command-line flags of `quotaapi meter`."""

import argparse
import os
from collections.abc import Sequence
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from apis.garden.v1beta1.metering.meter_status import MAX_EXCLUDED
from apis.garden.v1beta1.metering.meteredcluster import DEFAULT_NAME
from apis.garden.v1beta1.metering.quotaclaim_fields import CLUSTER_LENGTH
from apis.meta.types import names
from quotaapi.cli.parser import CommandParser, address, duration, has_service_account, interval, unreadable_files
from quotaapi.https.addresses import ALL_ADDRESSES
from quotaapi.meter.settings import RESERVATION_SECONDS

_ABOUT = (
    "Count a cluster's pods and other objects against quotas. Meter objects in the quota server "
    "define what is counted. The meter installs an admission webhook that refuses objects that "
    "would exceed a quota. To see a cluster's usage without changing anything, run `quotaapi "
    "observe` instead. For details, see docs/tasks/meter.md."
)

_MAX_EXCLUSIONS = MAX_EXCLUDED - 3
"""The maximum number of `--exclude-namespace` flags.

Three namespaces are always excluded as well: kube-system, the meter's namespace and the server's namespace.
"""

_EXAMPLES = {
    "--listen 0.0.0.0:8444 --url https://meter.example.com:8444": "Meter a cluster from outside",
    "--try meter.yaml pod.yaml": "Show what a Meter would count for a pod",
}


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """Parses and validates the command line, or exits with code 2."""
    parser = CommandParser("quotaapi meter", description=_ABOUT, examples=_EXAMPLES)
    for add in (_add_what, _add_webhook, _add_process):
        add(parser)
    options = parser.parse_args(arguments)
    files = {"--kubeconfig": options.kubeconfig, "--quota-kubeconfig": options.quota_kubeconfig}
    if faults := unreadable_files((flag, path) for flag, path in files.items() if path):
        parser.error(faults[0])
    if options.kueue and options.observe:
        parser.error("--kueue cannot be combined with --observe")
    # Claims may carry any name, and --uninstall must be able to release them.
    if not options.uninstall:
        options.cluster = options.cluster or DEFAULT_NAME
        if names.dns1123_label(options.cluster):
            parser.error(f"--cluster {options.cluster!r} is not a valid name for a MeteredCluster, such as eu-west-1")
    if (count := len(set(options.exclude_namespace))) > _MAX_EXCLUSIONS:
        parser.error(
            f"--exclude-namespace names {count} namespaces, but at most {_MAX_EXCLUSIONS} are "
            "allowed: leave the others out with the namespaceSelector of each Meter"
        )
    if options.try_files and len(options.try_files) < 2:
        parser.error("--try needs a file with Meters, followed by at least one file with objects")
    needs_address = not (options.observe or options.uninstall or options.try_files)
    if needs_address and (fault := _complete_address(options)):
        parser.error(fault)
    return options


def _complete_address(options: argparse.Namespace) -> str:
    """Fills in the defaults for `--listen` and `--url`, which determine how kube-apiserver reaches the meter.

    Returns an error message if a required flag is missing, and otherwise an empty string.
    """
    if options.service:
        options.listen = options.listen or (ALL_ADDRESSES, 8443)
        return ""
    if not options.listen:
        in_pod = "--service NAME, " if has_service_account(os.environ) else ""
        return (
            f"kube-apiserver must be able to call the meter: pass {in_pod}--listen IP:PORT and "
            "the --url at which it reaches that port, or --observe to count without a webhook"
        )
    host, port = options.listen
    if not port:
        return "--listen needs a port"
    if not options.url and ip_address(host).is_unspecified:
        return f"--listen {host} needs --url or --service, which tells kube-apiserver how to reach the port"
    options.url = options.url or f"https://{f'[{host}]' if ':' in host else host}:{port}"
    return ""


def _add_what(parser: CommandParser) -> None:
    add = parser.add_argument
    add(
        "--kubeconfig",
        type=Path,
        metavar="FILE",
        help="kubeconfig of the cluster to meter (default: $KUBECONFIG, then ~/.kube/config, then "
        "the pod's service account)",
    )
    add(
        "--quota-kubeconfig",
        type=Path,
        metavar="FILE",
        help="kubeconfig of the quota server, which stores the quotas and Meters (default: the same cluster)",
    )
    add(
        "--cluster",
        type=_cluster,
        default="",
        metavar="NAME",
        help=f"the name of the cluster's MeteredCluster, and its name on the bill (default {DEFAULT_NAME})",
    )
    add(
        "--exclude-namespace",
        type=_label,
        action="append",
        default=[],
        metavar="NAME",
        help="never meter this namespace, for example the one that runs the server's etcd; can be "
        "repeated. kube-system and the namespaces of the meter and the server are always excluded",
    )
    add(
        "--kueue",
        action="store_true",
        help="deactivate Kueue's Workloads while their budget is spent. The Helm value meter.kueue "
        "sets this flag, and installs the role and the webhook that it needs",
    )
    mode = parser.add_alternatives()
    mode(
        "--observe",
        action="store_true",
        help="only count usage, without enforcing quotas or writing to the cluster; needs only "
        "list and watch permissions there",
    )
    mode(
        "--uninstall",
        action="store_true",
        help="remove the webhook, release the cluster's claims, and exit. Stop all replicas "
        "first. If the cluster no longer exists, name it with --cluster",
    )
    mode(
        "--try",
        type=Path,
        nargs="+",
        metavar=("METER.yaml", "OBJECT.yaml"),
        dest="try_files",
        help="print how much quota the objects in the other files would use under the Meters in "
        "the first file, and exit. Works without a cluster or a server",
    )


def _add_webhook(parser: CommandParser) -> None:
    section = "Webhook Options"
    add = parser.add_section(section)
    reached = parser.add_alternatives(section)
    add(
        "--listen",
        type=address,
        metavar="IP:PORT",
        help="the HTTPS address for the webhook, /livez, /readyz and /metrics (default with "
        "--service: [::]:8443, which is all IPv4 and IPv6 addresses)",
    )
    reached(
        "--url",
        type=_url,
        metavar="URL",
        help="the URL at which kube-apiserver reaches that port on any replica; it must not go "
        "through a proxy that terminates TLS (default: the address of --listen)",
    )
    reached(
        "--service",
        type=_service,
        metavar="NAME[:PORT]",
        help="the Service in --namespace that routes to the replicas, as an alternative to --url (default port: 443)",
    )
    add(
        "--namespace",
        type=_label,
        metavar="NAME",
        help="the meter's namespace, where it stores its certificate in a Secret (default: the "
        "namespace of its pod, or outside the cluster kube-system, and for a Shoot kube-node-lease)",
    )
    add(
        "--reservation-timeout",
        type=interval,
        default=RESERVATION_SECONDS,
        metavar="DURATION",
        help="how long to reserve quota for an admitted object that has not appeared in the "
        f"cluster yet (default {RESERVATION_SECONDS:g}s). With a shorter time, a slow API request can "
        "exceed a quota",
    )
    add(
        "--owner",
        default="",
        metavar="CLUSTERROLE",
        help="a ClusterRole that is installed together with the meter. Deleting it also deletes "
        "the webhook, and a meter that is stopped afterwards releases the cluster's claims",
    )


def _add_process(parser: CommandParser) -> None:
    add = parser.add_section("Process Options")
    add(
        "--shutdown-delay",
        type=duration,
        default=0.0,
        metavar="DURATION",
        help="how long to keep serving after SIGTERM while /readyz fails, so that a Service or "
        "load balancer can stop sending traffic (default 0s)",
    )
    add(
        "--logging-format",
        choices=("text", "json"),
        default="text",
        help="log format: text, or json with one object per line (default text)",
    )


def _label(text: str) -> str:
    if names.dns1123_label(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid name, such as team-blue")
    return text


def _cluster(text: str) -> str:
    if len(text) > CLUSTER_LENGTH or not text.isprintable():
        raise argparse.ArgumentTypeError(f"must be at most {CLUSTER_LENGTH} printable characters")
    return text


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
    raise argparse.ArgumentTypeError(f"{text!r} must be a URL such as https://meter.example.com:8443")
