"""Builds the kubeconfig of a service account, for a server or a meter that runs outside the cluster.

Its token comes from a Secret of the type `kubernetes.io/service-account-token`. Such a token doesn't expire, and
deleting the Secret or the account revokes it. `quotaapi.cli.join.tokens` explains the choice.
"""

import asyncio
import time
from base64 import b64decode, b64encode
from pathlib import Path
from typing import Final

from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.cli.register.objects import path_of
from quotaapi.https.pki import only_certificates
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.objects import remove

_WAIT_SECONDS: Final = 60
_POLL_SECONDS: Final = 0.2


def token_secret(account: str, metadata: Object) -> Object:
    """Returns a Secret in which kube-controller-manager will store a token for the service account."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": metadata | {"annotations": {"kubernetes.io/service-account.name": account}},
        "type": "kubernetes.io/service-account-token",
    }


async def wait_for_token(client: KubeClient, secret: Object) -> tuple[str, bytes]:
    """Returns the token in a stored Secret, and the cluster's CAs in PEM format.

    If no token arrives in time, it deletes the Secret and raises ClusterAccessError. It can also raise KubeError.
    """
    deadline = time.monotonic() + _WAIT_SECONDS
    while time.monotonic() < deadline:
        data = dict_at((await client.request("GET", path_of(secret))).body, "data")
        if "token" in data:
            return b64decode(data["token"]).decode(), b64decode(data.get("ca.crt", ""))
        await asyncio.sleep(_POLL_SECONDS)
    await remove(client, path_of(secret))
    raise ClusterAccessError(f"no token was issued within {_WAIT_SECONDS} s: check kube-controller-manager")


def account_kubeconfig(cluster: Object, user: str, token: str) -> Object:
    """Returns a kubeconfig with one context. `cluster` is the result of `cluster_entry`."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "hub", "cluster": cluster}],
        "users": [{"name": user, "user": {"token": token}}],
        "contexts": [{"name": "hub", "context": {"cluster": "hub", "user": user}}],
        "current-context": "hub",
    }


def cluster_entry(own: Object, cluster_ca: bytes, url: str = "") -> Object:
    """Returns the `cluster` entry of an account's kubeconfig, which always verifies kube-apiserver's certificate.

    `own` is the entry of the administrator's kubeconfig. `cluster_ca` is what the cluster's pods trust, in PEM format.
    The administrator trusts other CAs if they connect through a gateway. `url` replaces the administrator's address.
    """
    own_ca = _authorities(own)
    entry = {"server": url or own["server"]}
    if "tls-server-name" in own and not url:
        entry["tls-server-name"] = own["tls-server-name"]
    has_public_certificate = not (url or own_ca or "insecure-skip-tls-verify" in own)
    if not has_public_certificate:
        bundle = b"".join(dict.fromkeys(only_certificates(pem) for pem in (own_ca, cluster_ca)))
        entry["certificate-authority-data"] = b64encode(bundle).decode()
    return entry


def _authorities(entry: Object) -> bytes:
    if path := entry.get("certificate-authority"):
        return Path(path).read_bytes()
    return b64decode(entry.get("certificate-authority-data", ""))
