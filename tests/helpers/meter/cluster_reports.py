"""Writes the status of MeteredClusters in place of a meter."""

from apis.garden.v1beta1.metering.cluster_reports import meter_status, reports_for
from tests.helpers.clients.api import Api, Object
from tests.helpers.objects.builders import a_metered_cluster
from tests.helpers.waiting import until


async def report_entries(api: Api, cluster: str, *entries: Object, **spec: object) -> Object:
    """Replaces a cluster's entries, and returns the status of the Meter `pods` once it reflects them.

    If the cluster doesn't exist, it is created with `spec`.
    """
    await api.create(a_metered_cluster(cluster, **spec))
    merge = {"Content-Type": "application/merge-patch+json"}
    patch = {"status": {"meters": entries}}
    answer = await api.request("PATCH", f"meteredclusters/{cluster}/status", patch, headers=merge)
    assert answer.status == 200, answer
    meter: Object = {}

    async def is_summed_up() -> bool:
        meter.update((await api.request("GET", "meters/pods")).body)
        return bool(meter["status"] == meter_status(meter, reports_for(meter, await api.items("MeteredCluster"))))

    await until(is_summed_up)
    return dict(meter["status"])
