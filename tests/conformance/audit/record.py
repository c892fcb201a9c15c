"""Records kube-apiserver's audit events of all exchanges, with Quotas as custom resources.

KUBE_BIN=/folder/with/kube-apiserver python -m tests.conformance.audit.record
"""

import os
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from apis.group import GROUP, VERSION
from apis.meta.encoding.codec import decode_json, encode, encode_yaml
from tests.conformance.audit.exchanges import POLICY, TOKENS, USER_AGENT, namespaces, send_all
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster

RECORDED = Path(__file__).with_name("kube-apiserver.jsonl")

_OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}

DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": f"quotas.{GROUP}"},
    "spec": {
        "group": GROUP,
        "scope": "Namespaced",
        "names": {"kind": "Quota", "plural": "quotas", "singular": "quota", "listKind": "QuotaList"},
        "versions": [
            {
                "name": VERSION,
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": _OPEN, "status": _OPEN}}},
            }
        ],
    },
}


class AuditedCluster(RealCluster):
    """Only a kube-apiserver, which writes an audit log."""

    def __init__(self, binaries: Path, directory: Path, etcd_url: str) -> None:
        super().__init__(binaries, directory, etcd_url)
        self.audit_log = directory / "audit.log"
        self._policy = directory / "policy.yaml"
        self._tokens = directory / "tokens.csv"
        self._policy.write_bytes(encode_yaml(POLICY))
        self._tokens.write_text(TOKENS)

    def _api_server(self, port: int) -> Sequence[str]:
        return (
            *super()._api_server(port),
            f"--audit-policy-file={self._policy}",
            f"--audit-log-path={self.audit_log}",
            f"--token-auth-file={self._tokens}",
        )


def main() -> int:
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        with running_etcd(directory / "etcd") as etcd:
            cluster = AuditedCluster(Path(os.environ["KUBE_BIN"]), directory, etcd.endpoint)
            with cluster:
                cluster.apply(DEFINITION, *map(_namespace, (*namespaces(), "elsewhere")))
                cluster.kubectl("wait", "--for=condition=Established", f"crd/quotas.{GROUP}")
                cluster.wait(lambda: cluster.kubectl("get", "quotas", check=False).returncode == 0)
                send_all(cluster.url, str(cluster.kube.path))
            events = [decode_json(line).value for line in cluster.audit_log.read_bytes().splitlines()]
    RECORDED.write_bytes(b"".join(encode(event) + b"\n" for event in events if _is_ours(event)))
    return 0


def _namespace(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def _is_ours(event: dict[str, Any]) -> bool:
    """kube-apiserver also calls itself."""
    return bool(event["userAgent"] == USER_AGENT)


if __name__ == "__main__":
    sys.exit(main())
