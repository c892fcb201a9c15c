"""Leaves a credential and the serving certificate in the data directory of a server that runs outside the cluster.

A running server needs no restart. It polls the certificate's files, and reads the kubeconfig again whenever
kube-apiserver refuses its token.
"""

from pathlib import Path
from typing import Final

from apis.meta.encoding.codec import encode_yaml
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.apiserver.certificates.data_dir import RegistrationFiles, write_private
from quotaapi.cli.register.account_access import account_kubeconfig, cluster_entry, token_secret, wait_for_token
from quotaapi.cli.register.apply import apply
from quotaapi.cli.register.objects import LABELS, NAME, ServiceLocation, path_of
from quotaapi.https.service_certificate import ServiceCertificate
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.objects import find, remove

_AUTHENTICATION: Final = "authentication.k8s.io/v1"


def server_token_secret(location: ServiceLocation) -> Object:
    return token_secret(NAME, {"name": f"{NAME}-token", "namespace": location.namespace, "labels": dict(LABELS)})


async def server_kubeconfig(client: KubeClient, location: ServiceLocation, own: Object) -> Object:
    """Returns a kubeconfig for the server's service account. Raises ClusterAccessError or KubeError.

    `own` is the `cluster` entry of the administrator's kubeconfig. An existing token is kept if it still works.
    """
    secret = server_token_secret(location)
    if await find(client, path_of(secret)) and not await _is_accepted(client, secret):
        await remove(client, path_of(secret))
    await apply(client, secret)
    token, cluster_ca = await wait_for_token(client, secret)
    return account_kubeconfig(cluster_entry(own, cluster_ca), NAME, token)


async def _is_accepted(client: KubeClient, secret: Object) -> bool:
    """Reports whether a Secret's token works. Nothing replaces it when the cluster's signing key is rotated."""
    token, _ = await wait_for_token(client, secret)
    review = {"apiVersion": _AUTHENTICATION, "kind": "TokenReview", "spec": {"token": token}}
    response = await client.request("POST", f"/apis/{_AUTHENTICATION}/tokenreviews", review)
    return at(response.body, "status", "authenticated") is True


def write_server_files(data_dir: Path, kubeconfig: Object, serving: ServiceCertificate) -> None:
    """Writes files that only their owner can read. `serving` is empty if the user has a certificate of their own."""
    files = RegistrationFiles.of(data_dir)
    contents = {files.key: serving.key, files.cert: serving.cert, files.kubeconfig: encode_yaml(kubeconfig)}
    for path, content in contents.items():
        if content:
            write_private(path, content)
        else:
            path.unlink(missing_ok=True)
