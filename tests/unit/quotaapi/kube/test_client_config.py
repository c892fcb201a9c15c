"""The files in $KUBECONFIG are merged as by kubectl, and errors are described for users."""

import os
import time
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.client_config import describe
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.kubeconfig import Overrides, default_kubeconfig


def config(name: str, current: str) -> dict[str, object]:
    return {
        "current-context": current,
        "contexts": [{"name": name, "context": {"cluster": name, "namespace": name}}],
        "clusters": [{"name": name, "cluster": {"server": f"http://{name}"}}],
    }


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("empty").touch()
    for name, current in {"a": "a", "b": "b", "to-b": "b", "unset": ""}.items():
        Path(name).write_bytes(codec.encode(config(name, current)))


@pytest.mark.parametrize(
    ("names", "context", "expected"),
    [
        (["a", "b"], "", "a"),
        (["a", "b"], "b", "b"),
        (["to-b", "b", "a"], "", "b"),
        (["unset", "a", "b"], "", "a"),
        (["", "missing", "empty", "b"], "", "b"),
        (["unset"], "unset", "unset"),
    ],
)
async def test_the_context_is_that_of_kubectl(monkeypatch, names, context, expected) -> None:
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(names))
    client = await KubeClient.connect(default_kubeconfig(), time.monotonic, overrides=Overrides(context))
    await client.close()
    assert client.server == f"http://{expected}"
    assert client.namespace == expected


@pytest.mark.parametrize(("names", "fault"), [("x:y", "no such file"), ("empty", "empty")])
async def test_without_any_content_the_error_names_the_files(names, fault) -> None:
    with pytest.raises(ClusterAccessError, match=f"^{names}: .*{fault}"):
        await KubeClient.connect(names, time.monotonic)


def test_describing_an_error_only_removes_the_credentials_of_a_url() -> None:
    error = ValueError("https://user:hunter2@idp.example.com/token: no account for alice@example.com")

    assert describe(error) == "ValueError: https://idp.example.com/token: no account for alice@example.com"


async def test_a_quoted_tilde_is_not_expanded_as_in_kubectl(monkeypatch, tmp_path) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(["~/a", "b"]))

    client = await KubeClient.connect(default_kubeconfig(), time.monotonic)
    await client.close()

    assert client.server == "http://b"
