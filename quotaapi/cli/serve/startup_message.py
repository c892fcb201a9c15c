"""Prints the server's startup messages.

They say how to reach the server, and include a warning if its store is empty.
"""

import logging
import shlex
import sys

from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import RESOURCES
from apis.group import GARDEN_V1BETA1
from quotaapi import __version__
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess, server_url
from quotaapi.apiserver.options.config import Config
from storage.interface import Reader

_log = logging.getLogger(__name__)


def announce(config: Config, port: int) -> None:
    """Prints the server's URL and, for a stand-alone server, example commands that connect to it."""
    text = f"quotaapi {__version__} serves {server_url(config, port)} over {_etcd(config)}"
    if config.delegated:
        credentials = config.kubeconfig or "the pod's service account"
        _log.info("delegating authentication, authorization and namespaces to kube-apiserver (%s)", credentials)
        if not config.store_id_namespace:
            _log.warning(
                "this server would serve an empty store, and Kubernetes would then delete the objects that Shoots "
                "own: set --store-id-namespace, or run `quotaapi register --data-dir` and use the new kubeconfig"
            )
        text += ", behind kube-apiserver"
    else:
        _log.warning("stand-alone: namespaces and secrets do not have to exist")
        _log.warning("stand-alone: every authenticated user has full access")
        text = "\n  ".join([text, *_commands(AdminAccess.of(config, port))])
    if config.logging_format == "json":
        _log.info("%s", text)
        return
    # Standard output may be used for the audit log, which is parsed by programs.
    print(text, flush=True, file=sys.stderr if config.audit_log_path == "-" else sys.stdout)


def warn_if_empty(config: Config, reader: Reader) -> None:
    """Logs a warning if the store contains no objects. Call this after the watch cache has been filled.

    If the server is pointed at the wrong store, it looks to clients as if everything had been deleted.
    """
    found = (reader.cached(resource_prefix(resource.plural)) for resource in RESOURCES if resource.is_stored)
    if all(records is not None and not records for records in found):
        _log.warning(
            "the store is empty: there are no objects under %s in %s. Unless this is a new installation, check %s",
            config.etcd_prefix,
            _etcd(config),
            "--data-dir" if config.embedded_etcd else "--etcd-servers and --etcd-prefix",
        )


def _etcd(config: Config) -> str:
    return "the embedded etcd" if config.embedded_etcd else ", ".join(config.etcd_servers)


def _commands(admin: AdminAccess) -> list[str]:
    credentials = ("--cacert", admin.ca, "--cert", admin.cert, "--key", admin.key)
    commands = (
        ("kubectl", "--kubeconfig", admin.kubeconfig, "api-resources"),
        ("curl", *credentials, f"{admin.url}/apis/{GARDEN_V1BETA1}"),
        (sys.executable, "-m", "quotaapi", "ui", "--kubeconfig", admin.kubeconfig),
    )
    # Quoted, since a path may contain spaces, and an IPv6 address has brackets.
    return [shlex.join(map(str, command)) for command in commands]
