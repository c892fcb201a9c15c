"""Every query of the dashboards has a result on a real Prometheus, and kube-apiserver's metrics move here, too."""

import asyncio
import re
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack
from itertools import count

import pytest
import pytest_asyncio

from apis.meta.encoding.codec import decode_json
from tests.helpers.clients.api import Api
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.monitoring.load import prepare, watch, work
from tests.helpers.monitoring.prometheus import BINARY, JOB, Prometheus
from tests.helpers.server.process import ROOT, ServerProcess

pytestmark = [
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.skipif(BINARY is None, reason="there is no prometheus"),
    pytest.mark.asyncio(loop_scope="module"),
]

DASHBOARDS = ROOT / "hack" / "helm-chart" / "monitoring"
SCRAPES = 15

READS = 'verb=~"LIST|GET"'
WRITES = 'verb=~"POST|PUT|PATCH|DELETE"'
NOT_STREAMING = 'subresource!~"proxy|attach|log|exec|portforward"'
QUERIED_FOR_KUBE_APISERVER = (
    f"apiserver_request_total{{{READS}}}",
    f"apiserver_request_total{{{WRITES}}}",
    f'apiserver_request_total{{{READS}, code=~"5.."}}',
    f'apiserver_request_total{{{WRITES}, code=~"5.."}}',
    f'apiserver_request_sli_duration_seconds_bucket{{{READS}, {NOT_STREAMING}, scope="cluster", le="30"}}',
    f'apiserver_request_sli_duration_seconds_bucket{{{READS}, {NOT_STREAMING}, scope="namespace", le="5"}}',
    f'apiserver_request_sli_duration_seconds_bucket{{{READS}, {NOT_STREAMING}, scope=~"resource|", le="1"}}',
    f'apiserver_request_sli_duration_seconds_bucket{{{WRITES}, {NOT_STREAMING}, le="1"}}',
    f"apiserver_request_sli_duration_seconds_count{{{READS}, {NOT_STREAMING}}}",
    f"apiserver_request_sli_duration_seconds_count{{{WRITES}, {NOT_STREAMING}}}",
    "apiserver_request_terminations_total",
    "apiserver_client_certificate_expiration_seconds_bucket",
    "apiserver_client_certificate_expiration_seconds_count",
    "workqueue_adds_total",
    "workqueue_depth",
    "workqueue_queue_duration_seconds_bucket",
    "process_cpu_seconds_total",
    "process_resident_memory_bytes",
    "go_goroutines",
)
"""What the dashboard, rules and alerts of kubernetes-mixin select, without the aggregator's metrics. This server has no
goroutines."""

MOMENTARY = ("workqueue_depth",)
"""Only moves if a scrape happens to find waiting writes."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def prometheus(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Prometheus]:
    """A Prometheus that has scraped a server and a meter under load.

    Queries see the last successful scrape, because a slow one would hide all series.
    """
    directory = tmp_path_factory.mktemp("monitoring")
    async with AsyncExitStack() as ending:
        server = ending.enter_context(ServerProcess(directory / "data"))
        session = await ending.enter_async_context(server.client())
        fake = FakeKubeApiserver(directory)
        kube = Api(await ending.enter_async_context(fake.serving()))
        arguments = (f"--kubeconfig={fake.kubeconfig}", f"--quota-kubeconfig={server.data_dir / 'admin.kubeconfig'}")
        metered = await ending.enter_async_context(MeteredCluster(kube, Api(session), directory, *arguments))
        team = await metered.namespace({"pods": "10"})
        await metered.create_pod("earlier", team)
        meter = await metered.start_meter()
        await metered.enforce()
        await prepare(Api(session))
        scraping = ending.enter_context(Prometheus(directory / "prometheus", [server], meters=[meter]))
        ending.callback(asyncio.ensure_future(watch(session)).cancel)
        rounds = count()
        enough = f"max(timestamp(up)) and min(up) == 1 and min(sum_over_time(up[5m])) > {SCRAPES}"
        while not (last := await asyncio.to_thread(scraping.query, enough)):
            await work(session, number := next(rounds))
            await metered.create_pod(f"pod-{number}", team)
        scraping.time = last[0]["value"][1]
        yield scraping


def queries() -> Iterable[tuple[str, str]]:
    for path in sorted(DASHBOARDS.glob("*-dashboard.json")):
        for panel in decode_json(path.read_bytes()).value["panels"]:
            for target in panel["targets"]:
                yield f"{path.stem}: {panel['title']} {target['refId']}", target["expr"]


@pytest.mark.parametrize("query", [pytest.param(query, id=name) for name, query in queries()])
async def test_a_query_of_a_dashboard_has_a_result(prometheus, query) -> None:
    """With all values of the dashboard's variables."""
    query = query.replace("$__rate_interval", "5m").replace("$__range", "1h").replace("$job", JOB)

    found = prometheus.query(re.sub(r"\$\w+", ".*", query))

    is_number = [series["value"][1] != "NaN" for series in found]
    assert any(is_number)
    # A percentile is NaN for an operation that has not occurred lately.
    assert all(is_number) or query.startswith("histogram_quantile")


async def test_what_is_queried_for_kube_apiserver_exists_and_moves_here(prometheus) -> None:
    def moves(selected: str) -> bool:
        if selected in MOMENTARY:
            return bool(prometheus.query(selected))
        largest = f"max_over_time({selected}[1m])"
        smallest = f"min_over_time({selected}[1m])"
        return bool(prometheus.query(f"{largest} > {smallest}"))

    still = [selected for selected in QUERIED_FOR_KUBE_APISERVER if not moves(selected)]

    assert len(still) <= 0.1 * len(QUERIED_FOR_KUBE_APISERVER), still
