"""The alert rules: tested by promtool, and on a real Prometheus with servers that are in trouble."""

import asyncio
import base64
import ipaddress
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import requests
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from quotaapi.apiserver.certificates.data_dir import ensure_certificates
from quotaapi.https.pki import LEAF, KeyPair, LeafTemplate, issue_leaf, subject
from tests.helpers.clients.api import Api
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.monitoring.prometheus import BINARY, PROMTOOL, RULES, Object, Prometheus, impatient_rules
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess

ETCD_BYTES = 8 << 20
QUOTA_KEY = base64.b64encode(b"/registry/garden.sapcloud.io/quotas/garden-trial/quota").decode()


@pytest.mark.slow
@pytest.mark.skipif(PROMTOOL is None, reason="there is no promtool")
def test_the_alerts_fire_as_the_examples_say() -> None:
    done = subprocess.run(
        [PROMTOOL or "promtool", "test", "rules", str(RULES.with_name("alerts_test.yaml"))],
        capture_output=True,
        timeout=120,
        check=False,
    )

    assert done.returncode == 0, (done.stdout + done.stderr).decode()


@pytest.mark.skipif(PROMTOOL is None, reason="there is no promtool")
def test_promtool_finds_no_fault_in_the_rules() -> None:
    done = subprocess.run(
        [PROMTOOL or "promtool", "check", "rules", "--lint-fatal", str(RULES)],
        capture_output=True,
        timeout=120,
        check=False,
    )

    assert done.returncode == 0, (done.stdout + done.stderr).decode()


def test_no_alert_has_the_severity_that_kube_prometheus_stack_inhibits() -> None:
    alerts = [rule for group in impatient_rules() for rule in group["rules"] if "alert" in rule]

    assert {alert["labels"]["severity"] for alert in alerts} == {"notice", "warning", "critical"}


def test_no_group_has_more_rules_than_mimir_accepts() -> None:
    assert max(len(group["rules"]) for group in impatient_rules()) <= 20


def old_certificate(data_dir: Path) -> Sequence[str]:
    """Options for a serving certificate that expires in ten days. It also stands for a client CA that does."""
    files = ensure_certificates(data_dir, "127.0.0.1", lambda: datetime.now(UTC))
    key = serialization.load_pem_private_key((data_dir / "ca.key").read_bytes(), None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    authority = KeyPair(x509.load_pem_x509_certificate(files.ca_cert.read_bytes()), key)
    then = datetime.now(UTC) - LEAF.lifetime + timedelta(days=10)
    names = (x509.IPAddress(ipaddress.ip_address("127.0.0.1")),)
    usage = ExtendedKeyUsageOID.SERVER_AUTH
    pair = issue_leaf(authority, then, LeafTemplate(subject("quotaapi"), (usage,), names))
    cert = data_dir.with_name("old.crt")
    private = data_dir.with_name("old.key")
    cert.write_bytes(pair.cert_pem)
    private.write_bytes(pair.key_pem)
    return ("--tls-cert-file", str(cert), "--tls-private-key-file", str(private), "--client-ca-file", str(cert))


def call_etcd(url: str, method: str, **body: Any) -> requests.Response:
    with requests.Session() as session:
        session.trust_env = False
        return session.post(f"{url}/v3/kv/{method}", json=body, timeout=10)


def etcd(url: str, method: str, **body: str) -> Object:
    answer = call_etcd(url, method, **body)
    assert answer.status_code == 200, answer.text
    found: Object = answer.json()
    return found


async def use_up_and_forge(api: Api, url: str) -> None:
    """Two shoots take all of `quota` and 80% of `spare`. Then the balance of `quota` is overwritten with an old one."""
    await api.have(
        a_profile(),
        a_quota(name="quota", metrics={"shoots": "2"}),
        a_quota(name="spare", scope="project", metrics={"cpu": "5"}),
        a_binding(quotas=["quota", "spare"]),
        a_shoot(name="one"),
    )
    value = etcd(url, "range", key=QUOTA_KEY)["kvs"][0]["value"]
    await api.have(a_shoot(name="two"))
    etcd(url, "put", key=QUOTA_KEY, value=value)


async def block_the_garbage_collector(api: Api, folder: AdmissionFolder, leader: ServerProcess) -> None:
    deletions = {"resourceRules": [a_rule(operations=["DELETE"], resources=["quotas"])]}
    folder.load(leader, a_policy(matchConstraints=deletions), a_policy_binding())
    orphan = a_quota(name="orphan")
    owner = {"apiVersion": orphan["apiVersion"], "kind": "Quota", "name": "gone", "uid": "1"}
    orphan["metadata"]["ownerReferences"] = [owner]
    await api.have(orphan)


def fill(url: str) -> None:
    """Stores small values until etcd takes no more.

    etcd is full when its file reaches the limit. Large values can leave a quarter of that file unused, so that etcd
    would be full without being nearly full.
    """
    value = base64.b64encode(bytes(500)).decode()
    for batch in count():
        keys = (base64.b64encode(f"/fill/{batch}/{number}".encode()).decode() for number in range(100))
        answer = call_etcd(url, "txn", success=[{"request_put": {"key": key, "value": value}} for key in keys])
        if answer.status_code != 200:
            assert "database space exceeded" in answer.text
            return


@pytest.mark.slow
@pytest.mark.integration
@pytest.mark.skipif(BINARY is None, reason="there is no prometheus")
async def test_the_alerts_fire_for_servers_in_trouble(tmp_path: Path) -> None:
    store = EtcdProcess(tmp_path / "etcd", arguments=(f"--quota-backend-bytes={ETCD_BYTES}",))
    folder = AdmissionFolder(tmp_path / "admission")
    often = ("--resync-interval", "500ms", *folder.arguments)
    aging = old_certificate(tmp_path / "one")
    policy = tmp_path / "policy.yaml"
    policy.write_text("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, verbs: [create]}]}")
    audited = ("--audit-policy-file", str(policy), "--audit-log-path", "/dev/full")
    with ExitStack() as ending:
        ending.callback(store.stop)
        store.start()
        one = ServerProcess(tmp_path / "one", etcd_servers=store.endpoint, arguments=(*often, *aging))
        two = ServerProcess(tmp_path / "two", etcd_servers=store.endpoint, arguments=(*often, *audited))
        for server in (one, two):
            ending.enter_context(server)
        prometheus = ending.enter_context(Prometheus(tmp_path / "prometheus", [one, two], rules=impatient_rules()))

        async def fires(name: str) -> None:
            await prometheus.until(f'ALERTS{{alertname="{name}"}}')

        healthy = 'sum(quotaapi_ready) == 2 unless on () ALERTS{alertname!="QuotaapiCertificateExpires"}'
        await prometheus.until(healthy)
        await prometheus.until('count(ALERTS{alertname="QuotaapiCertificateExpires"}) == 2')
        async with two.client() as session:
            await use_up_and_forge(Api(session), store.endpoint)
            await block_the_garbage_collector(Api(session), folder, one)
            folder.write({"kind": "Misspelt"})
            for name in (
                "QuotaapiControllerBlocked",
                "QuotaapiAdmissionOutdated",
                "QuotaExhausted",
                "QuotaNearLimit",
                "QuotaapiLedgerDrift",
                "QuotaapiAuditEventsLost",
            ):
                await fires(name)
            await asyncio.to_thread(fill, store.endpoint)
            await fires("QuotaapiEtcdNearlyFull")
            await fires("QuotaapiEtcdFull")
        one.kill9()  # it was started first, so it leads
        await fires("QuotaapiNoLeader")
        two.kill9()
        await fires("QuotaapiNoReadyReplica")
