"""Obtains the credentials of a kubeconfig user by reading its token file or running its exec plugin.

The `kubernetes` library can also run plugins, but it hides their prompts, and continues without credentials
if they fail.
"""

import asyncio
import os
import shutil
import sys
from base64 import b64encode
from pathlib import Path
from typing import Final

from apis.meta.encoding import codec
from apis.meta.unstructured import dict_at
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

    The field `tokenFile` is replaced with the token in that file. The field `exec` is replaced with the
    credentials that the plugin returns. Raises ClusterAccessError or OSError if the credentials
    can't be obtained.
    """
    if not context.cluster["server"].startswith("https://"):
        return {}  # Like kubectl, never send credentials over an unencrypted connection.
    user = dict(context.user)
    path = user.pop("tokenFile", "")
    plugin = user.pop("exec", None)
    if path:
        user["token"] = _read(path).decode().strip()
    if plugin and not user.keys() & _STATIC:
        user |= _as_user(await _run(plugin, context.cluster))
    if not user.get("token", "").isprintable():
        raise ClusterAccessError("the token contains a line break or another control character")
    return user


def _read(path: str) -> bytes:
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
    own = {variable["name"]: variable["value"] for variable in plugin.get("env") or ()}
    return {**os.environ, **own, "KUBERNETES_EXEC_INFO": codec.encode(info).decode()}


def _cluster_info(cluster: Object) -> Object:
    info: Object = {key: cluster[key] for key in _CLUSTER_INFO if key in cluster}
    if path := cluster.get("certificate-authority"):
        info.setdefault("certificate-authority-data", b64encode(_read(path)).decode())
    for extension in cluster.get("extensions", ()):
        if extension["name"] == "client.authentication.k8s.io/exec":
            info["config"] = extension["extension"]
    return info


def _as_user(status: Object) -> Object:
    """Converts the status of an ExecCredential to the equivalent fields of a kubeconfig user entry."""
    pem = {"client-certificate-data": "clientCertificateData", "client-key-data": "clientKeyData"}
    user = {key: b64encode(status[name].encode()).decode() for key, name in pem.items() if status.get(name)}
    return user | ({"token": status["token"]} if status.get("token") else {})
