"""A cluster with two servers and two meters, which can be restarted as Kubernetes would restart their pods."""

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from apis.group import GROUP
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import Served, served
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.meter.process import MeterProcess
from tests.helpers.network.balancer import Balancer
from tests.helpers.objects.builders import a_meter
from tests.helpers.twin.objects import MAX_CLAIMS, STORAGE_CLASS, VOLUMES
from tests.helpers.twin.sides import METERED
from tests.helpers.waiting import wait_until


@dataclass(frozen=True, slots=True)
class Replica:
    """A process, and the balancer that stands in for its Service."""

    process: Served | MeterProcess
    service: Balancer

    def restart(self) -> None:
        with self.stopped():
            pass

    @contextmanager
    def serving_alone(self) -> Iterator[None]:
        """Sends all requests to this process. The other replicas keep running."""
        ports = self.service.backends
        self.service.backends = [self.process.port]
        self.service.cut()
        try:
            yield
        finally:
            self.service.backends = ports

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Stops the process gracefully, and starts it afterwards. It gets no new connections until it is ready."""
        ports = self.service.backends
        self.service.backends = [port for port in ports if port != self.process.port]
        assert self.process.stop() == 0
        try:
            yield
        finally:
            self.process.start()
            self.service.backends = ports
        if isinstance(meter := self.process, MeterProcess):
            # A replica passes /readyz before it considers the Meter ready.
            wait_until(lambda: 'quotaapi_meter_ready{meter="pods"} 1' in meter.request("GET", "/metrics")[1])


@dataclass(frozen=True, slots=True)
class Installation:
    cluster: RealCluster
    servers: Sequence[Replica]
    meters: Sequence[Replica]
    meter_account: Path

    def ping_meters(self) -> None:
        """Waits for a response from each meter, so that it has had CPU time for the watch events that it was sent."""
        for meter in self.meters:
            assert meter.process.is_ready()


@contextmanager
def installed(kube_bin: Path, directory: Path) -> Iterator[Installation]:
    """Starts a cluster in which the pods and volumes of the namespaces with the label `METERED` are metered."""
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint) as cluster,
        served(cluster, directory, etcd.endpoint, arguments=[f"--max-claims-per-namespace={MAX_CLAIMS}"]) as started,
        started.replica,
        closing(Balancer()) as api_service,
        closing(Balancer()) as webhook_service,
        closing(Metering(cluster, directory)) as metering,
    ):
        servers = (started.server, started.replica)
        api_service.backends = [server.port for server in servers]
        patch = f'{{"spec": {{"service": {{"port": {api_service.port}}}}}}}'
        cluster.kubectl("patch", "apiservice", f"v1beta1.{GROUP}", "--type=merge", "-p", patch)
        url = f"--url=https://127.0.0.1:{webhook_service.port}"
        account = _meter_account(cluster)
        meters = metering.start("--shutdown-delay=2s", replicas=2, kubeconfig=account, address=lambda _port: url)
        webhook_service.backends = [meter.port for meter in meters]
        cluster.apply(STORAGE_CLASS)
        metering.enforce(*(a_meter(name, namespaceSelector={"matchLabels": METERED}) for name in ("pods", VOLUMES)))
        yield Installation(
            cluster,
            [Replica(server, api_service) for server in servers],
            [Replica(meter, webhook_service) for meter in meters],
            account,
        )


def _meter_account(cluster: RealCluster) -> Path:
    """Returns a kubeconfig with the name of the chart's account. Unlike the admin, it needs access reviews."""
    user = "system:serviceaccount:quotaapi:quotaapi-meter"
    cluster.kubectl("create", "clusterrolebinding", "meter", "--clusterrole=cluster-admin", f"--user={user}")
    account = cluster.kubeconfig("meter", cluster.users.client(user))
    wait_allowed(cluster, account, "list", "pods")
    return account
