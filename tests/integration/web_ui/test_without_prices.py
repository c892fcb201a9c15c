"""The plugin and the web UI point out what runs for free, instead of suggesting that nothing runs."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster, a_quota, an_entry
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration


@pytest.mark.parametrize("by", ["workload", "cluster", "object-label:app"])
def test_a_report_that_only_has_costs_says_that_it_needs_prices(site: Installation, capsys, by: str) -> None:
    site.have(a_claim(by.partition(":")[0], {"requests.cpu": "1000"}, namespace="shop", binding=None))

    assert site.plugin(ADMIN, "report", "-A", "--by", by) == 0

    said = capsys.readouterr().err
    assert mentions(said, "needs prices", "--by namespace")
    assert "No spending" not in said
    Reader(site.url, ADMIN, f"/bill?by={by}").shows(".empty", "needs prices")


def test_devices_without_a_limit_or_a_price_need_attention(site: Installation) -> None:
    fpga = "requests.example.com/fpga"
    site.have(a_meter(), a_quota(namespace="shop", scope="shared", metrics={"pods": "9"}, selects={}))
    site.have(a_metered_cluster())
    entry = an_entry(uncontrolled=[{"metric": fpga, "objects": 3}])
    cluster = site.api("GET", "meteredclusters/east").json() | {"status": {"meters": [entry]}}
    site.api("PUT", "meteredclusters/east/status", cluster).raise_for_status()

    assert mentions(Reader(site.url, ADMIN).text("attention"), "Meter pods", fpga)
