"""The fixture `fleet`: member clusters that join the suite's cluster, which is their hub.

    team = metering.team({"pods": "5"})
    east = fleet.join("east", replicas=2)
    create_namespaces(team, east.cluster)
    metering.enforce(team.meter("pods"))
    east.cluster.apply(a_pod("web", team.namespaces[0]))

A member has a kube-apiserver of its own, in which Helm installs the values that `quotaapi join` has printed. There is
no kubelet, so the meters are processes with the arguments, the account and the Secret of the chart's Deployment.
"""

from base64 import b64decode
from collections.abc import Sequence
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from subprocess import CompletedProcess

from hack.generate_chart import CHART
from quotaapi.cli.join.member import LABEL
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.meter.process import MeterProcess
from tests.helpers.network.balancer import Balancer
from tests.helpers.server import chart
from tests.helpers.server.python_process import python

_OURS = "--namespace=quotaapi"
_POD_ONLY = ("--listen", "--service", "--quota-kubeconfig", "--shutdown-delay")


class Member:
    """A member cluster. `meters` are its replicas, and `credential` is their kubeconfig for the hub."""

    def __init__(self, name: str, cluster: RealCluster, hub: RealCluster, directory: Path, ending: ExitStack) -> None:
        self.name = name
        self.cluster = cluster
        self.credential = directory / "hub.kubeconfig"
        self.meters: list[MeterProcess] = []
        self._hub = hub
        self._logs = (directory / f"meter-{number}.log" for number in count())
        self._ending = ending
        self._service = Balancer()
        self._link = Balancer()
        ending.callback(self._service.close)
        ending.callback(self._link.close)
        self.hub_url = f"https://127.0.0.1:{self._link.port}"
        self.reconnect()

    def partition(self) -> None:
        """Cuts the connections to `hub_url`, and lets new ones fail."""
        self._link.backends = []
        self._link.cut()

    def reconnect(self) -> None:
        self._link.backends = [self._hub.port]

    def install(self, values: str, *options: str) -> CompletedProcess[str]:
        """Installs or upgrades the chart with these values in YAML."""
        release = ("quotaapi", str(CHART), _OURS, "--create-namespace", f"--kubeconfig={self.cluster.admin}")
        return chart.run("helm", "upgrade", "--install", *release, "--values=-", *options, stdin=values)

    def roll_out(self, *arguments: str, replicas: int = 1) -> None:
        """Starts meters as the Deployment describes them, and stops the earlier ones once the new ones are ready."""
        command = [*self._mount(), "--reservation-timeout=5s", *arguments]
        earlier = self.meters
        self.meters = [MeterProcess(next(self._logs), command) for _ in range(replicas)]
        for meter in self.meters:
            self._ending.callback(_end, meter)
            meter.launch()
        for meter in self.meters:
            meter.wait_ready()
        self._service.backends = [meter.port for meter in self.meters]
        for meter in earlier:
            meter.stop()

    def _mount(self) -> list[str]:
        """Writes the credentials of the Deployment's pods to files, and returns the meter's arguments."""
        pod = self.cluster.get("deployment/quotaapi-meter", _OURS)["spec"]["template"]["spec"]
        (secret,) = (volume["secret"]["secretName"] for volume in pod["volumes"] if volume["name"] == "hub")
        self.credential.write_bytes(b64decode(self.cluster.get("secret", secret, _OURS)["data"]["kubeconfig"]))
        token = self.cluster.kubectl("create", "token", pod["serviceAccountName"], _OURS).stdout.decode()
        account = self.cluster.kubeconfig("meter", token=token.strip())
        wait_allowed(self.cluster, account, "list", "pods")
        return [
            *(argument for argument in pod["containers"][0]["args"][1:] if not argument.startswith(_POD_ONLY)),
            _OURS,
            f"--kubeconfig={account}",
            f"--quota-kubeconfig={self.credential}",
            f"--url=https://127.0.0.1:{self._service.port}",
        ]


class Fleet:
    """Starts members. `close` ends them, and removes their objects from the hub."""

    def __init__(self, hub: RealCluster, binaries: Path, directory: Path) -> None:
        self.hub = hub
        self._binaries = binaries
        self._directory = directory
        self._ending = ExitStack()

    def close(self) -> None:
        self._ending.close()

    def run_join(self, name: str, *arguments: str) -> CompletedProcess[str]:
        """Runs `quotaapi join` as the hub's administrator."""
        return python.run("-m", "quotaapi", "join", name, f"--kubeconfig={self.hub.admin}", *arguments)

    def new_cluster(self, name: str) -> Member:
        """Starts an empty cluster, which hasn't joined yet."""
        directory = self._directory / name
        directory.mkdir()
        self.remove_later(name)
        etcd = self._ending.enter_context(running_etcd(directory / "etcd"))
        cluster = self._ending.enter_context(RealCluster(self._binaries, directory / "cluster", etcd.endpoint))
        return Member(name, cluster, self.hub, directory, self._ending)

    def join(self, name: str, *arguments: str, replicas: int = 1, settings: Sequence[str] = ()) -> Member:
        """Starts a member, and returns it when its meters are ready.

        `arguments` are for `quotaapi join`, and `settings` are Helm values such as `meter.evict=true`.
        """
        member = self.new_cluster(name)
        joined = self.run_join(name, f"--hub-url={member.hub_url}", *arguments)
        assert joined.returncode == 0, joined.stderr
        installed = member.install(joined.stdout, *(f"--set={setting}" for setting in settings))
        assert installed.returncode == 0, installed.stderr
        member.roll_out(replicas=replicas)
        return member

    def remove_later(self, name: str) -> None:
        """Makes `close` delete the hub's objects for a member."""
        kinds = "serviceaccounts,secrets,clusterroles,clusterrolebindings,rolebindings"
        self._ending.callback(self.hub.kubectl, "delete", kinds, "--all-namespaces", f"--selector={LABEL}={name}")
        self._ending.callback(self.hub.kubectl, "delete", "meteredcluster", name, "--ignore-not-found")


def _end(meter: MeterProcess) -> None:
    meter.kill9()
    print(meter.log())  # noqa: T201 -- pytest shows it if the test has failed
