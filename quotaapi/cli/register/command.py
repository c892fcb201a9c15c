"""The commands `quotaapi register` and `quotaapi unregister`.

`register` first checks that a kube-apiserver responds and that it will accept the server's certificate.
Only then does it change anything.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from apis.group import GROUP
from apis.meta.encoding import codec
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.cli.connection_flags import add_connection_flags, kubeconfig_of, overrides_of
from quotaapi.cli.parser import CommandParser, unreadable_files
from quotaapi.cli.register import certificate_check
from quotaapi.cli.register.certificate_check import RejectedCertificate
from quotaapi.cli.register.etcd_secret import current_or_new_etcd_secret
from quotaapi.cli.register.objects import (
    NAME,
    SERVING_SECRET,
    ServiceLocation,
    describe,
    etcd_secret,
    path_of,
    registration,
    serving_secret,
)
from quotaapi.cli.register.serving_secret import (
    RegistrationFailed,
    current_or_new,
    find_serving,
    renew,
)
from quotaapi.https.service_certificate import ServiceCertificate
from quotaapi.kube.api_client import APPLY, KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, Refused
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.objects import find, remove

_AGGREGATION: Final = "/apis/apiregistration.k8s.io/v1"

_ABOUT: Final = {
    "register": f"Register this server with a cluster, so that the cluster serves {GROUP}. This creates "
    "or updates a Namespace, a ServiceAccount, RBAC roles, a Service, the serving "
    "certificate, the APIService, and a certificate for the Helm chart's etcd. It requires "
    "cluster-admin permissions. It is safe to run again: it changes only what differs, and "
    "renews a certificate if it is missing, about to expire or lacks a required name.",
    "unregister": "Delete the objects that `quotaapi register` created, except the Namespace. The data "
    "in etcd is kept.",
}


def run(command: str, arguments: Sequence[str]) -> int:
    """Runs `register` or `unregister`, and returns the exit code."""
    options = _options(command, arguments)
    try:
        if command == "register":
            _run_register(options)
        else:
            _run_unregister(options)
    except (ClusterAccessError, RegistrationFailed, RejectedCertificate, OSError) as error:
        print(f"quotaapi {command}: {error}", file=sys.stderr)
        return 1
    return 0


def _options(command: str, arguments: Sequence[str]) -> argparse.Namespace:
    parser = CommandParser(f"quotaapi {command}", description=_ABOUT[command])
    add = parser.add_argument
    add_connection_flags(parser)
    add(
        "--namespace",
        default=NAME,
        metavar="NAME",
        help=f"namespace of the server (default {NAME})",
    )
    if command == "register":
        _add_register_flags(parser)
    add(
        "--dry-run",
        action="store_true",
        help="only print the objects; do not connect to the cluster",
    )
    options = parser.parse_args(arguments)
    if command == "register" and options.renew and (options.ca_file or options.dry_run):
        parser.error("--renew cannot be combined with --ca-file or --dry-run")
    if command == "register" and options.ca_file:
        for fault in unreadable_files([("--ca-file", options.ca_file)]):
            parser.error(fault)
    return options


def _add_register_flags(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add(
        "--external-name",
        default="",
        metavar="HOST",
        help="host of a server that runs outside the cluster",
    )
    add(
        "--port",
        type=int,
        default=443,
        metavar="N",
        help="port of the Service, or of HOST (default 443)",
    )
    add(
        "--ca-file",
        type=Path,
        metavar="FILE",
        help="CA certificates (PEM) that signed your own serving certificate. The certificate "
        f"must be valid for {NAME}.NAMESPACE.svc (default: generate a certificate in Secret "
        f"{SERVING_SECRET})",
    )
    add(
        "--renew",
        action="store_true",
        help="only renew the generated certificates, if they expire soon. This needs access only "
        "to their Secrets and the APIService (the Helm chart runs this every day)",
    )
    add(
        "--then-delete-binding",
        default="",
        metavar="NAME",
        help="after registering, delete this ClusterRoleBinding. The Job in install.yaml uses "
        "this to give up its permissions",
    )


def _run_register(options: argparse.Namespace) -> None:
    location = ServiceLocation(options.namespace, options.external_name, options.port)
    if options.renew:
        asyncio.run(_with_client(options, lambda client: _renew(client, location)))
        return
    given = options.ca_file.read_bytes() if options.ca_file else b""
    if options.ca_file:
        certificate_check.check_bundle(
            given, location.server_names[0], f"--ca-file {options.ca_file}"
        )
    if options.dry_run:
        _print(registration(location, given), secret=not given)
        return
    asyncio.run(_with_client(options, lambda client: _register(client, location, given)))
    if binding := options.then_delete_binding:
        asyncio.run(_with_client(options, lambda client: _delete_binding(client, binding)))


def _run_unregister(options: argparse.Namespace) -> None:
    location = ServiceLocation(options.namespace)
    if options.dry_run:
        for obj in _created_objects(location):
            print(f"{describe(obj)} would be deleted")
    else:
        asyncio.run(_with_client(options, lambda client: _unregister(client, location)))


def _print(objects: Sequence[Object], *, secret: bool) -> None:
    if secret:
        print(
            "# `register` also stores certificates in Secrets, and sets the APIService's caBundle."
        )
    print("---\n".join(codec.encode_yaml(obj).decode() for obj in objects), end="")


async def _with_client(
    options: argparse.Namespace, work: Callable[[KubeClient], Awaitable[None]]
) -> None:
    kubeconfig = kubeconfig_of(options)
    source = kubeconfig or "the pod's service account"
    try:
        client = await KubeClient.connect(
            kubeconfig, time.monotonic, overrides=overrides_of(options)
        )
    except ClusterAccessError as error:
        raise RegistrationFailed(
            f"{error}; use --kubeconfig or $KUBECONFIG to choose the cluster"
        ) from error
    try:
        await _require_kube_apiserver(client, source)
        await work(client)
    except Forbidden as error:
        raise RegistrationFailed(f"{error}; this requires cluster-admin permissions") from error
    except KubeError as error:
        raise RegistrationFailed(f"{client.server}, which {source} names: {error}") from error
    finally:
        await client.close()


async def _require_kube_apiserver(client: KubeClient, source: object) -> None:
    """Checks that the client is connected to a kube-apiserver. `source` says where its address came from."""
    try:
        if at((await client.request("GET", _AGGREGATION)).body, "resources") is not None:
            return
        answer = "something other than a list of resources"
    except Forbidden:
        return  # The first object that is applied will report the missing permission.
    except Refused as error:
        answer = str(error)
    raise RegistrationFailed(
        f"{client.server}, which {source} names, is not a kube-apiserver: it responded "
        f"to GET {_AGGREGATION} with {answer}; set --kubeconfig to the cluster's kubeconfig"
    )


async def _apply(client: KubeClient, obj: Object) -> str:
    """Applies an object, and returns a kubectl-style result line that ends in "created", "configured" or
    "unchanged".
    """
    path = path_of(obj)
    query = {"fieldManager": NAME, "force": "true"}
    before = await find(client, path)
    after = (await client.request("PATCH", path, obj, query=query, content_type=APPLY)).body
    if before is None:
        return f"{describe(obj)} created"
    is_same = before["metadata"].get("resourceVersion") == after["metadata"].get("resourceVersion")
    return f"{describe(obj)} {'unchanged' if is_same else 'configured'}"


async def _register(client: KubeClient, location: ServiceLocation, given: bytes) -> None:
    if given:
        await _check_given(client, location, given)
        serving = ServiceCertificate(ca_bundle=given)
    else:
        serving = await current_or_new(client, location, datetime.now(UTC))
    objects = registration(location, serving.ca_bundle)
    for obj in objects:
        print(await _apply(client, obj))
    if not given:
        # Apply the Secret last, because kube-apiserver must trust a new certificate before the servers use
        # it.
        print(await _apply(client, serving_secret(location, serving)))
    if not location.external_name:
        stored = await find(client, path_of(etcd_secret(location, {})))
        print(await _apply(client, current_or_new_etcd_secret(stored, location, datetime.now(UTC))))
    certificates = serving.ca_bundle.count(b"BEGIN CERTIFICATE")
    print(f"registered {objects[-1]['metadata']['name']} with {certificates} CA(s) in its caBundle")


async def _delete_binding(client: KubeClient, name: str) -> None:
    found = await remove(client, f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{name}")
    print(f"ClusterRoleBinding {name}", "deleted" if found else "not found")


async def _renew(client: KubeClient, location: ServiceLocation) -> None:
    print(await renew(client, location, datetime.now(UTC)))
    if stored := await find(client, path_of(etcd_secret(location, {}))):
        print(await _apply(client, current_or_new_etcd_secret(stored, location, datetime.now(UTC))))


async def _check_given(client: KubeClient, location: ServiceLocation, bundle: bytes) -> None:
    """Checks a serving certificate that the user has provided. Raises RejectedCertificate.

    The certificate must be signed by one of the CAs in `--ca-file`, and be valid for the Service's DNS name.

    The certificate is read from its Secret, or from the server if that runs on an external host. If it isn't
    available yet, this function prints the two requirements instead of checking them.
    """
    name = location.server_names[0]
    if location.external_name:
        if await certificate_check.check_server(
            location.external_name, location.port, bundle, name
        ):
            return
        source = f"{location.external_name}:{location.port} does not respond yet"
    else:
        found = await find_serving(client, location)
        if found.cert:
            source = f"Secret {location.namespace}/{SERVING_SECRET}"
            certificate_check.check_chain(found.cert, bundle, name, source, datetime.now(UTC))
            return
        source = f"there is no Secret {location.namespace}/{SERVING_SECRET} yet"
    print(f"{source}: the certificate must be signed by the given CAs and valid for {name}")


async def _unregister(client: KubeClient, location: ServiceLocation) -> None:
    for obj in _created_objects(location):
        print(describe(obj), "deleted" if await remove(client, path_of(obj)) else "not found")


def _created_objects(location: ServiceLocation) -> Sequence[Object]:
    """Returns the objects that `register` creates. The namespace is left out, because it may contain other objects."""
    _, *objects = registration(location, b"")
    secrets = serving_secret(location, ServiceCertificate()), etcd_secret(location, {})
    return [*reversed(objects), *secrets]
