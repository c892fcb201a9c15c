"""A hub for the node's cluster to join. It consists of processes in the node's network, and ends with its input.

Usage on the node: python -m tests.node.hub FOLDER NODE_ADDRESS. It prints "ready" once FOLDER/config has the contexts
`hub` and `east`, which is the node's cluster.
"""

import os
import sys
from contextlib import closing
from pathlib import Path

from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.clusters_guide import write_contexts
from tests.helpers.kubernetes.environment import quotaapi, served
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.network.balancer import Balancer
from tests.helpers.network.pki import SERVICE_NAMES


def main(folder: Path, address: str) -> None:
    with (
        running_etcd(folder / "etcd") as etcd,
        RealCluster(Path(os.environ["KUBE_BIN"]), folder / "cluster", etcd.endpoint) as cluster,
        served(cluster, folder, etcd.endpoint),
        closing(Metering(cluster, folder)) as metering,
        closing(Balancer(address)) as entrance,
    ):
        entrance.backends = [cluster.port]
        metering.start()
        quotaapi(cluster, "install-meters", "pods")
        hub = {"server": f"https://{address}:{entrance.port}", "tls-server-name": SERVICE_NAMES[0]}
        write_contexts(folder / "config", {"hub": cluster.admin, "east": Path(os.environ["KUBECONFIG"])}, hub)
        print("ready", flush=True)  # noqa: T201
        sys.stdin.read()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
