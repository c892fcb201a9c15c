"""The command line of `quotaapi serve`. Options are named as in kube-apiserver where it has them."""

import argparse
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from apis.group import GROUP
from apis.meta.types.names import label_key
from quotaapi.apiserver.options.config import ConfigError, validate
from quotaapi.cli.etcd_flags import server_urls
from quotaapi.cli.parser import (
    CommandParser,
    duration,
    has_service_account,
    interval,
    non_negative,
    positive,
    unreadable_files,
)
from quotaapi.quotaserver.config import OPTIONAL_PLUGINS, QuotaConfig, validate_plugins
from storage.etcd.embedded import MAX_TXN_OPERATIONS

_Add = Callable[..., object]
"""The type of `ArgumentParser.add_argument`."""

_MAX_BILLING_LABELS: Final = 8
"""Every day of every namespace stores their values."""

_LOG_REQUESTS: Final = 3
"""The verbosity from which every request is logged, as in kube-apiserver."""
_LOG_DEBUG: Final = 4
"""The verbosity from which debug messages are logged."""


def parse(argv: Sequence[str], environ: Mapping[str, str] | None = None) -> QuotaConfig:
    """Returns the configuration. Exits with code 2 if an option cannot be parsed, and raises ConfigError for other faults.

    `environ` tells whether the process runs in a pod.
    """
    parser = CommandParser(
        "quotaapi serve",
        description=f"Serve the API group {GROUP} over HTTPS.",
        epilog="DURATION is a Go duration (90s, 1m30s, 500ms) or a number of seconds.",
    )
    add_serve_flags(parser)
    config = config_of(parser.parse_args(argv), in_pod=has_service_account(environ or {}))
    if faults := unreadable_files(config.files):
        raise ConfigError("; ".join(faults))
    return config


def config_of(options: argparse.Namespace, *, in_pod: bool = False) -> QuotaConfig:
    """Builds and validates the configuration. `in_pod` says that a service account is available. Raises ConfigError."""
    given = dict(vars(options))
    if given.get("stand_alone", False):
        if "kubeconfig" in given:
            raise ConfigError("--stand-alone and --kubeconfig are mutually exclusive")
    elif "kubeconfig" not in given:
        given["in_cluster"] = in_pod
    verbosity = given.pop("v", 0)
    if verbosity >= _LOG_DEBUG:
        given.setdefault("log_level", "DEBUG")
    given["log_requests"] = verbosity >= _LOG_REQUESTS or given.get("log_level") == "DEBUG"
    if "etcd_servers" not in given:
        given.setdefault("etcd_max_txn_ops", MAX_TXN_OPERATIONS)
    config = QuotaConfig(**given)
    validate(config)
    validate_plugins(config)
    return config


def add_serve_flags(parser: argparse.ArgumentParser) -> None:
    """Adds all flags. They have no defaults here, so that those of `QuotaConfig` apply."""
    parser.argument_default = argparse.SUPPRESS
    _add_serving_flags(parser.add_argument_group("serving").add_argument)
    _add_cluster_flags(parser.add_argument_group("authentication and authorization").add_argument)
    _add_etcd_flags(parser.add_argument_group("etcd").add_argument)
    _add_quota_flags(parser.add_argument_group("shoots and quotas").add_argument)
    _add_admission_flags(parser.add_argument_group("admission").add_argument)
    _add_request_flags(parser.add_argument_group("requests").add_argument)
    _add_log_flags(parser.add_argument_group("logging").add_argument)
    _add_audit_flags(parser.add_argument_group("audit log and traces").add_argument)


def _add_serving_flags(add: _Add) -> None:
    add("--bind-address", metavar="IP", help="listen on this address (default 127.0.0.1)")
    add(
        "--secure-port", type=int, metavar="PORT",
        help="HTTPS port (default 8443); 0 picks a free port",
    )  # fmt: skip
    add(
        "--data-dir", type=Path, metavar="DIR",
        help="directory of generated certificates and of the embedded etcd (default quotaapi.data)",
    )  # fmt: skip
    add(
        "--tls-cert-file", type=Path, metavar="FILE",
        help="serving certificate with its chain, PEM (default: generated in --data-dir)",
    )  # fmt: skip
    add(
        "--tls-private-key-file", type=Path, metavar="FILE",
        help="private key of --tls-cert-file, PEM",
    )  # fmt: skip


def _add_cluster_flags(add: _Add) -> None:
    add(
        "--kubeconfig", type=Path, metavar="FILE",
        help="how to reach the kube-apiserver that authenticates and authorizes requests (default: "
        "the pod's service account; outside a pod the server stands alone)",
    )  # fmt: skip
    add(
        "--stand-alone", action="store_true",
        help="do not use a kube-apiserver, not even in a pod. Every authenticated user may do "
        "everything",
    )  # fmt: skip
    add(
        "--client-ca-file", type=Path, metavar="FILE",
        help="accept client certificates signed by these CAs, too (PEM)",
    )  # fmt: skip
    add(
        "--token-auth-file", type=Path, metavar="FILE",
        help='accept the bearer tokens of this CSV file; a line is token,user,uid,"group1,group2"',
    )  # fmt: skip


def _add_etcd_flags(add: _Add) -> None:
    add(
        "--etcd-servers", type=server_urls, metavar="URLS",
        help="comma-separated URLs of etcd (default: the server runs an embedded etcd)",
    )  # fmt: skip
    add("--etcd-prefix", metavar="PREFIX", help="prefix of all keys in etcd (default /registry)")
    add("--etcd-cafile", type=Path, metavar="FILE", help="CAs of the etcd servers, PEM")
    add("--etcd-certfile", type=Path, metavar="FILE", help="client certificate for etcd, PEM")
    add("--etcd-keyfile", type=Path, metavar="FILE", help="private key of --etcd-certfile, PEM")
    add(
        "--etcd-max-txn-ops", type=positive, metavar="N",
        help="operations in one transaction, at most etcd's own --max-txn-ops (default 128)",
    )  # fmt: skip
    add(
        "--etcd-max-request-bytes", type=positive, metavar="N",
        help="size of one request, at most etcd's own --max-request-bytes (default 1572864)",
    )  # fmt: skip
    add(
        "--etcd-compaction-interval", type=interval, metavar="DURATION",
        dest="etcd_compaction_interval_seconds",
        help="compact etcd's history this often (default 5m)",
    )  # fmt: skip


def _add_quota_flags(add: _Add) -> None:
    add(
        "--currency", type=_currency, metavar="CODE",
        help="the currency of all prices and of cost, such as EUR. Clients show it; nothing is converted",
    )  # fmt: skip
    add(
        "--billing-labels", type=_billing_labels, metavar="KEY,...",
        help="the namespace labels by which the bill can be grouped. Each day records their values "
        f"(default team,department,cost-center; at most {_MAX_BILLING_LABELS})",
    )  # fmt: skip
    add(
        "--metrics-per-project", type=non_negative, metavar="N",
        help="/metrics shows the usage of each project for this many quotas of scope project "
        "(default 100)",
    )  # fmt: skip
    add(
        "--quota-workers", type=positive, metavar="N",
        help="batches of requests that quota admission evaluates in parallel (default 5)",
    )  # fmt: skip
    add(
        "--quota-cache-size", type=positive, metavar="N",
        help="number of decoded quotas to cache (default 100)",
    )  # fmt: skip
    add(
        "--admission-timeout", type=duration, metavar="DURATION", dest="admission_timeout_seconds",
        help="how long a request waits for quota admission before it fails with 504 (default 10s)",
    )  # fmt: skip
    add(
        "--resync-interval", type=interval, metavar="DURATION", dest="resync_interval_seconds",
        help="recompute and repair all ledgers this often (default 5m)",
    )  # fmt: skip
    add(
        "--lifetime-grace", type=duration, metavar="DURATION", dest="lifetime_grace_seconds",
        help="how long existing Shoots stay at least when a quota's clusterLifetimeDays is set or "
        "shortened, or a budget with whenSpent: Expire is spent (default 24h)",
    )  # fmt: skip


def _add_admission_flags(add: _Add) -> None:
    add(
        "--enable-admission-plugins", type=_names, action="extend", metavar="NAMES",
        help="comma-separated plugins that must be on. All are on unless they are disabled",
    )  # fmt: skip
    add(
        "--disable-admission-plugins", type=_names, action="extend", metavar="NAMES",
        help=f"comma-separated plugins to turn off, of: {', '.join(OPTIONAL_PLUGINS)}",
    )  # fmt: skip
    add(
        "--require-deletion-confirmation", action="store_true",
        help="refuse to delete a Shoot without the annotation "
        f"confirmation.{GROUP}/deletion=true. A namespace can override this",
    )  # fmt: skip
    add(
        "--max-objects-per-namespace", type=non_negative, metavar="N",
        help="project members cannot create an object in a namespace that has this many of its kind; "
        "0: no limit (default 500)",
    )  # fmt: skip
    add(
        "--max-claims-per-namespace", type=non_negative, metavar="N",
        help="the maximum number of QuotaClaims in a namespace, and so of its metered objects, unless a top-level "
        "quota limits quotaclaims there; 0: no limit (default 5000)",
    )  # fmt: skip
    add(
        "--protected-finalizers", type=_names, metavar="NAMES",
        help="comma-separated finalizers that only users with the verb update on RESOURCE/finalizers may "
        "remove (default gardener)",
    )  # fmt: skip
    add(
        "--admission-manifests-dir", type=Path, metavar="DIR",
        help="a stand-alone server reads webhook configurations, admission policies, their bindings and "
        "params, and Namespaces from the YAML and JSON files in this folder, and follows changes",
    )  # fmt: skip


def _add_request_flags(add: _Add) -> None:
    add(
        "--max-requests-inflight", type=positive, metavar="N",
        help="read requests served at the same time (default 400)",
    )  # fmt: skip
    add(
        "--max-mutating-requests-inflight", type=positive, metavar="N",
        help="write requests served at the same time (default 200)",
    )  # fmt: skip
    add(
        "--request-timeout", type=duration, metavar="DURATION", dest="request_timeout_seconds",
        help="a request that takes longer fails with 504; watches are exempt (default 60s)",
    )  # fmt: skip
    add(
        "--min-request-timeout", type=duration, metavar="DURATION",
        dest="min_request_timeout_seconds",
        help="minimum duration of a watch that sets no timeoutSeconds (default 1800s)",
    )  # fmt: skip
    add(
        "--shutdown-grace", type=duration, metavar="DURATION", dest="shutdown_grace_seconds",
        help="how long a shutdown waits for requests in flight (default 10s)",
    )  # fmt: skip
    add(
        "--watch-cache-size", type=positive, metavar="N",
        help="recent events of each resource kept in memory, in N x 8 KiB for all resources (at least "
        "1 MiB). Watches that resume further back read etcd's history (default 10000)",
    )  # fmt: skip


def _add_log_flags(add: _Add) -> None:
    add(
        "--log-level", type=str.upper, choices=("DEBUG", "INFO", "WARNING", "ERROR"),
        metavar="LEVEL", help="debug, info, warning or error (default info). Takes precedence over --v",
    )  # fmt: skip
    add(
        "--v", "-v", type=int, metavar="N",
        help=f"verbosity as in kube-apiserver; from {_LOG_REQUESTS} on every request is logged, from "
        f"{_LOG_DEBUG} on debug messages, too",
    )  # fmt: skip
    add(
        "--logging-format", choices=("text", "json"),
        help="the format of the log: text or json, one object per line (default text)",
    )  # fmt: skip


def _add_audit_flags(add: _Add) -> None:
    add(
        "--audit-policy-file", type=Path, metavar="FILE",
        help="record requests as this audit.k8s.io/v1 Policy says; requires --audit-log-path",
    )  # fmt: skip
    add("--audit-log-path", metavar="FILE", help="the audit log; - is standard output")
    add(
        "--audit-log-maxsize", type=positive, metavar="MIB",
        help="replace the audit log when it has this size (default 100)",
    )  # fmt: skip
    add(
        "--audit-log-maxbackup", type=non_negative, metavar="N",
        help="keep this many replaced audit logs; 0: all (default 100)",
    )  # fmt: skip
    add(
        "--audit-log-maxage", type=non_negative, metavar="DAYS",
        help="keep replaced audit logs for this many days; 0: forever (default 366)",
    )  # fmt: skip
    add("--audit-log-compress", action="store_true", help="compress replaced audit logs with gzip")
    add(
        "--tracing-config-file", type=Path, metavar="FILE",
        help="send traces to the OpenTelemetry collector that this TracingConfiguration names; needs "
        "the extra `tracing`",
    )  # fmt: skip


def _currency(text: str) -> str:
    if not re.fullmatch("[A-Za-z]{1,16}", text):
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a code or a word, such as EUR or credits"
        )
    return text


def _billing_labels(text: str) -> list[str]:
    keys = _names(text)
    for key in keys:
        if label_key(key):
            raise argparse.ArgumentTypeError(
                f"{key!r} is not a label key, such as team or example.com/cost-center"
            )
    if len(keys) > _MAX_BILLING_LABELS:
        raise argparse.ArgumentTypeError(
            f"{len(keys)} labels are too many: choose at most {_MAX_BILLING_LABELS}"
        )
    return keys


def _names(text: str) -> list[str]:
    return text.replace(",", " ").split()
