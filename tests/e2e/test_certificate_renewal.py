"""The chart's CronJob that renews certificates: its rights suffice, and clients notice nothing."""

import subprocess
import sys
import threading
from base64 import b64decode
from pathlib import Path

import pytest

from tests.e2e.cluster import RealCluster
from tests.harness.chart import rendered
from tests.harness.server import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

ROTATIONS = 4

EXPIRES_SOON = """
import sys
from datetime import timedelta
from quotaapi.https import pki
pki.LEAF = pki.Validity(timedelta(days=365), timedelta(days=366))
from quotaapi.__main__ import main
sys.exit(main(sys.argv[1:]))
"""


class Requests:
    """Through kube-apiserver, one after the other, until `stop`."""

    def __init__(self, cluster: RealCluster) -> None:
        self._cluster = cluster
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.done = 0
        self.failures: list[bytes] = []

    def __enter__(self) -> "Requests":
        self._thread.start()
        return self

    def __exit__(self, *_fault: object) -> None:
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopping.is_set():
            answer = self._cluster.kubectl("get", "quotas", "-A", check=False)
            self.done += 1
            if answer.returncode:
                self.failures.append(answer.stderr)


def test_the_certificate_is_renewed_with_these_rights_and_no_request_fails(
    cluster: RealCluster, server, tmp_path: Path
) -> None:
    cluster.apply(*rendered({}, only="certificate-renewal.yaml").values())
    account = ("quotaapi-certificate-renewal", "-n", "quotaapi")
    token = cluster.kubectl("create", "token", *account).stdout.decode().strip()
    config = cluster.kubeconfig("renewal", token=token)
    for verb in ("patch", "get"):
        allowed = ("auth", "can-i", verb, "apiservices/v1beta1.garden.sapcloud.io")
        cluster.wait(lambda: cluster.kubectl(*allowed, config=config, check=False).returncode == 0)  # noqa: B023
    served = server.served_certificate()

    with Requests(cluster) as requests:
        for _ in range(ROTATIONS):
            command = [sys.executable, "-c", EXPIRES_SOON, "register", "--renew"]
            done = subprocess.run(
                [*command, "--kubeconfig", str(config)],
                cwd=ROOT, capture_output=True, text=True, timeout=60, check=False,
            )  # fmt: skip
            assert (done.returncode, done.stdout) == (
                0,
                "Secret quotaapi/quotaapi-serving renewed\n",
            ), done.stderr
            # Pods get the new certificate later than kube-apiserver gets the CA.
            seen = requests.done
            cluster.wait(lambda: requests.done > seen + 1)  # noqa: B023
            data = cluster.get("secret", "quotaapi-serving", "-n", "quotaapi")["data"]
            server.pair.key.write_bytes(b64decode(data["tls.key"]))
            server.pair.cert.write_bytes(b64decode(data["tls.crt"]))
            cluster.wait(lambda: server.served_certificate() != served)  # noqa: B023
            served = server.served_certificate()

    assert requests.failures == []
