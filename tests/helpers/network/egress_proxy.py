"""Gives a server on a loopback port any IP address, as far as kube-apiserver is concerned.

An endpoint of a Service can't be a loopback address, and the tests may not use any other. So kube-apiserver reaches
Services through this proxy, as it does through Konnectivity or the tunnel of k3s.
"""

import socket
from pathlib import Path
from uuid import uuid4

from apis.meta.encoding.codec import encode_yaml
from tests.helpers.network.tunnel_proxy import TunnelProxy


class EgressProxy(TunnelProxy):
    """Connects kube-apiserver to the backends if it asks for `target`.

    Nothing else is reachable. That includes the cluster IPs, as on a control plane without kube-proxy.
    """

    address_family: int = socket.AF_UNIX  # Over TCP, kube-apiserver would insist on TLS.

    def server_bind(self) -> None:
        # An abstract socket needs no file, whose path could be too long.
        self._name = uuid4().hex
        self.socket.bind(f"\0{self._name}")

    def api_server_flag(self, directory: Path) -> str:
        """Writes the configuration that makes kube-apiserver use this proxy, and returns the flag that names it."""
        connection = {"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": f"@{self._name}"}}}
        configuration = {
            "apiVersion": "apiserver.k8s.io/v1beta1",
            "kind": "EgressSelectorConfiguration",
            "egressSelections": [{"name": "cluster", "connection": connection}],
        }
        path = directory / "egress.yaml"
        path.write_bytes(encode_yaml(configuration))
        return f"--egress-selector-config-file={path}"
