"""/metrics of a whole server: every declared metric is there, and counts what it says."""

import socket
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from hack.site.metrics import METER_PREFIX, declarations
from tests.helpers.clients.api import path_of
from tests.helpers.monitoring.metrics import total
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import wait_until

WITH_OPTIONS = (
    "apiserver_audit_",
    "quotaapi_etcd_client_certificate",
    "quotaapi_admission_manifests_",
    "quotaapi_admission_cluster_",
    "quotaapi_clock_disagreements_",
)
"""Only with an audit log, a client certificate for etcd, admission manifests, or a cluster."""

SHOOTS = 'resource="shoots"'


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "data") as running:
        yield running


def text(server: ServerProcess) -> str:
    return server.request("GET", "/metrics").text


def numbers(server: ServerProcess) -> Mapping[str, float]:
    lines = (line for line in text(server).splitlines() if not line.startswith("#"))
    return {name: float(value) for name, value in (line.rsplit(" ", 1) for line in lines)}


def create(server: ServerProcess, *objects: dict[str, object], status: int = 201) -> None:
    for obj in objects:
        assert server.request("POST", path_of(obj), obj).status_code == status


def test_every_declared_metric_is_reported(server: ServerProcess) -> None:
    found = {line.split()[2] for line in text(server).splitlines() if line.startswith("# TYPE")}

    absent = (*WITH_OPTIONS, METER_PREFIX)
    assert found >= {m.name for m in declarations() if not m.name.startswith(absent)}


def test_replicas_report_the_same_usage_and_their_requests_add_up(tmp_path, own_etcd_url) -> None:
    arguments = ["--etcd-servers", own_etcd_url]
    with (
        ServerProcess(tmp_path / "a", arguments=arguments) as a,
        ServerProcess(tmp_path / "b", arguments=arguments) as b,
    ):
        create(a, a_profile(), a_quota(metrics={"shoots": "5"}), a_binding(quotas=["quota"]))
        create(a, a_shoot(name="one"), a_shoot(name="two"))
        create(b, a_shoot(name="three"))

        wait_until(lambda: all(total(numbers(replica), "quotaapi_quota_used") == 3 for replica in (a, b)))

        created = [total(numbers(replica), "apiserver_request_total", SHOOTS, 'code="201"') for replica in (a, b)]
    assert created == [2, 1]


def test_requests_are_counted_where_they_cause_work(server: ServerProcess) -> None:
    quota = a_quota(metrics={"shoots": "2"})
    create(server, a_profile(), quota, a_binding(quotas=["quota"]))
    create(server, a_shoot(name="one"), a_shoot(name="two"))
    create(server, a_shoot(name="three"), status=403)
    before = numbers(server)

    server.request("GET", "shoots")
    server.request("GET", "shoots?fieldSelector=metadata.name=one")
    server.request("GET", "shoots?watch=1&timeoutSeconds=1")
    with socket.create_connection(("127.0.0.1", server.port)) as client:
        client.sendall(b"GET / HTTP/1.1\r\n\r\n")
        client.recv(1)
    after = numbers(server)

    def counted(name: str, *labels: str) -> float:
        return total(after, name, *labels) - total(before, name, *labels)

    # The watch begins with a list.
    assert counted("apiserver_cache_list_total", SHOOTS) == 3
    assert counted("apiserver_cache_list_fetched_objects_total", SHOOTS) == 6
    assert counted("apiserver_cache_list_returned_objects_total", SHOOTS) == 5
    assert counted("apiserver_init_events_total", SHOOTS) == 2
    assert counted("apiserver_watch_events_total", SHOOTS) == 2
    assert counted("apiserver_tls_handshake_errors_total") == 1
    assert total(before, "apiserver_resource_objects", SHOOTS) == 2
    refused = ('name="QuotaAdmission"', 'rejected="true"')
    durations = "apiserver_admission_controller_admission_duration_seconds_count"
    assert total(before, durations, *refused) == 1
    assert total(before, "quotaapi_quota_used", 'quota="quota"', 'metric="shoots"') == 2
