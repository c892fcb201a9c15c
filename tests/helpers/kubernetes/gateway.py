"""The ways to a real kube-apiserver other than its own address: a gateway such as Rancher's, and a `proxy-url`."""

import ssl
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import yaml

from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.network.pki import Authority
from tests.helpers.network.tunnel_proxy import TunnelProxy

_OWN_TOKEN = "token-of-the-gateway"
_PREFIX = "/k8s/clusters/c-m-1"


class Gateway(ThreadingHTTPServer):
    """Forwards requests with its own token as the administrator, until you call `close`. It can't forward watches.

    config        a kubeconfig with the gateway's address, CA and token
    statuses      the answers to the next requests with any other token; once they run out, such tokens are passed on
    other_tokens  the number of those requests so far
    """

    def __init__(self, cluster: RealCluster, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.cluster = cluster
        self.admin = cluster.users.client("gateway", "system:masters")
        self.statuses: Iterator[int] = iter(())
        self.other_tokens = 0

        authority = Authority(directory, "gateway-ca")
        pair = authority.server("gateway")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pair.cert, pair.key)
        self.socket = tls.wrap_socket(self.socket, server_side=True)

        entry = {
            "server": f"https://127.0.0.1:{self.server_port}{_PREFIX}",
            "certificate-authority": str(authority.path),
        }
        self.config = _changed(cluster.kubeconfig("gateway", token=_OWN_TOKEN), entry, directory / "gateway.kubeconfig")
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        gateway = self.server
        assert isinstance(gateway, Gateway)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        headers = {name: self.headers[name] for name in ("Authorization", "Content-Type") if name in self.headers}
        tls = ssl.create_default_context(cafile=gateway.cluster.kube.path)
        if headers.get("Authorization") == f"Bearer {_OWN_TOKEN}":
            del headers["Authorization"]
            tls.load_cert_chain(gateway.admin.cert, gateway.admin.key)
        else:
            gateway.other_tokens += 1
            if status := next(gateway.statuses, 0):
                self._respond(status, "text/html", b"<p>Please sign in</p>")
                return

        with closing(HTTPSConnection("127.0.0.1", gateway.cluster.port, timeout=60, context=tls)) as upstream:
            upstream.request(self.command, self.path.removeprefix(_PREFIX), body, headers)
            response = upstream.getresponse()
            self._respond(response.status, "application/json", response.read())

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET  # noqa: N815 -- the base class chooses these names

    def _respond(self, status: int, content_type: str, body: bytes) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def behind_proxy(cluster: RealCluster, directory: Path) -> Iterator[Path]:
    """Yields an administrator's kubeconfig whose server can only be reached through its `proxy-url`."""
    with closing(TunnelProxy()) as proxy:
        proxy.target = "kube.invalid:6443"
        proxy.authorization = b64encode(b"user:secret").decode()
        proxy.backends = [cluster.port]
        entry = {
            "server": f"https://{proxy.target}",
            "tls-server-name": "localhost",
            "proxy-url": f"http://user:secret@127.0.0.1:{proxy.port}",
        }
        yield _changed(cluster.admin, entry, directory / "proxy.kubeconfig")


def _changed(kubeconfig: Path, entry: Object, copy: Path) -> Path:
    config = yaml.safe_load(kubeconfig.read_text())
    config["clusters"][0]["cluster"] |= entry
    copy.write_text(yaml.safe_dump(config))
    return copy
