"""The fake kube-apiserver leaves nothing open that a later test could be blamed for."""

import socket

from tests.helpers.fakes.host_cluster import Cluster
from tests.helpers.server.aggregated import Authorities
from tests.helpers.ui.installation import fetch


def test_stopping_closes_a_connection_whose_handshake_is_unfinished(authorities: Authorities) -> None:
    with socket.socket() as silent:
        silent.settimeout(30)
        with Cluster(authorities.kube) as cluster:
            silent.connect(("127.0.0.1", cluster.port))
            # Connections are accepted in order, so this answer shows that the first handshake has begun.
            fetch("GET", f"{cluster.url}/version", verify=str(authorities.kube.path))

        assert silent.recv(1) == b""
