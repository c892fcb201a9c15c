"""Obtains the credentials of a kubeconfig user from its token file, its exec plugin or its stored OIDC token.

The `kubernetes` library must never see a kubeconfig. It renews OIDC tokens without verifying the provider's
certificate, and leaves keys in temporary files. It also hides the prompts of plugins, and continues without
credentials if they fail.
"""

import asyncio
import os
import shlex
import shutil
import sys
from base64 import b64encode, urlsafe_b64decode
from contextlib import suppress
from pathlib import Path
from typing import Final

from apis.meta.clock import utc_now
from apis.meta.encoding import codec
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.kubeconfig import Context

PLUGIN_SECONDS: Final = 300.0
"""The timeout for an exec plugin. It is long enough for a person to log in with a browser."""

_STATIC: Final = ("token", "username", "client-certificate", "client-certificate-data")
"""If the user entry has any of these fields, kubectl doesn't run the exec plugin."""

_CLUSTER_INFO: Final = (
    "server",
    "tls-server-name",
    "insecure-skip-tls-verify",
    "certificate-authority-data",
    "proxy-url",
)


async def credentials(context: Context) -> Object:
    """Returns the context's user entry with its credentials filled in.

    The fields `tokenFile` and `auth-provider` are replaced with their token. The field `exec` is replaced with the
    credentials that the plugin returns. Raises ClusterAccessError or OSError if the credentials
    can't be obtained.
    """
    if not context.cluster["server"].startswith("https://"):
        return {}  # Like kubectl, never send credentials over an unencrypted connection.
    user = dict(context.user)
    path = user.pop("tokenFile", "")
    plugin = user.pop("exec", None)
    provider = user.pop("auth-provider", None)
    if path:
        user["token"] = read_file(path).decode().strip()
    if provider and "token" not in user:
        user["token"] = _id_token(provider, context)
    if plugin and not user.keys() & _STATIC:
        user |= _as_user(await _run(plugin, context.cluster))
    if not user.get("token", "").isprintable():
        raise ClusterAccessError("the token contains a line break or another control character")
    return user


def _id_token(provider: Object, context: Context) -> str:
    """Returns the OIDC token that kubectl has stored. Raises ClusterAccessError if it is missing or has expired.

    Only kubectl renews it. A refresh token may work just once, so whoever uses it must also rewrite the kubeconfig.
    """
    token = text_at(provider, "config", "id-token")
    with suppress(ValueError, TypeError, KeyError, codec.DecodeError):
        _, claims, _ = token.split(".")
        if codec.decode_json(urlsafe_b64decode(f"{claims}==")).value["exp"] > utc_now().timestamp():
            return token
    command = shlex.join((*context.kubectl, "auth", "whoami"))
    raise ClusterAccessError(f"the OIDC token has expired, or is missing or malformed: run `{command}` to renew it")


def read_file(path: str) -> bytes:
    """Reads a file that a kubeconfig names. Raises ClusterAccessError."""
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise ClusterAccessError(f"{path}: {error.strerror}") from error


async def _run(plugin: Object, cluster: Object) -> Object:
    """Runs an exec plugin and returns the status of its ExecCredential. The plugin inherits our standard error."""
    name = f"the exec plugin {plugin['command']}"
    mode = plugin.get("interactiveMode")
    interactive = mode != "Never" and sys.stdin is not None and sys.stdin.isatty()
    if mode == "Always" and not interactive:
        raise ClusterAccessError(f"{name} needs a terminal")
    try:
        process = await asyncio.create_subprocess_exec(
            # Windows only finds a script such as `gcloud.cmd` by its full name.
            shutil.which(plugin["command"]) or plugin["command"],
            *(plugin.get("args") or ()),
            env=_environment(plugin, cluster, interactive=interactive),
            stdin=None if interactive else asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
        )
    except OSError as error:
        hint = plugin.get("installHint") or ""
        raise ClusterAccessError(f"cannot run {name}: {error.strerror}. {hint}") from error
    try:
        output, _ = await asyncio.wait_for(process.communicate(), PLUGIN_SECONDS)
    except TimeoutError:
        raise ClusterAccessError(f"{name} did not finish within {PLUGIN_SECONDS:g} s") from None
    finally:
        if process.returncode is None:
            process.kill()
    if process.returncode:
        raise ClusterAccessError(f"{name} failed with exit code {process.returncode}")
    try:
        status = dict(dict_at(codec.decode_json(output).value, "status"))
    except codec.DecodeError:
        status = {}
    if not (status.get("token") or status.get("clientCertificateData")):
        raise ClusterAccessError(f"{name} printed no ExecCredential with a token or a certificate")
    return status


def _environment(plugin: Object, cluster: Object, *, interactive: bool) -> dict[str, str]:
    spec: Object = {"interactive": interactive}
    if plugin.get("provideClusterInfo"):
        spec["cluster"] = _cluster_info(cluster)
    info = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "spec": spec}
    own = {variable["name"]: variable.get("value") or "" for variable in plugin.get("env") or ()}
    return {**os.environ, **own, "KUBERNETES_EXEC_INFO": codec.encode(info).decode()}


def _cluster_info(cluster: Object) -> Object:
    info: Object = {key: cluster[key] for key in _CLUSTER_INFO if key in cluster}
    if path := cluster.get("certificate-authority"):
        info.setdefault("certificate-authority-data", b64encode(read_file(path)).decode())
    for extension in cluster.get("extensions", ()):
        if extension["name"] == "client.authentication.k8s.io/exec":
            info["config"] = extension["extension"]
    return info


def _as_user(status: Object) -> Object:
    """Converts the status of an ExecCredential to the equivalent fields of a kubeconfig user entry."""
    pem = {"client-certificate-data": "clientCertificateData", "client-key-data": "clientKeyData"}
    user = {key: b64encode(status[name].encode()).decode() for key, name in pem.items() if status.get(name)}
    return user | ({"token": status["token"]} if status.get("token") else {})
