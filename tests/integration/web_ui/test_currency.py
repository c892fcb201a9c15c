"""Tests the server's `--currency` in the API, the web UI and the plugin."""

from functools import partial
from pathlib import Path

import pytest

from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot
from tests.helpers.ui.installation import ADMIN, installed
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration


@pytest.mark.slow
def test_clients_learn_the_currency_from_the_api(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    quota = a_quota(name="total", metrics={"cost": "10"})
    quota["spec"]["budget"] = {"metrics": {"cost": "5000"}}
    with installed(tmp_path, arguments=["--currency=EUR"]) as site:
        binding = a_binding(namespace="blue", quotas=["total"])
        site.have(a_priced_profile(small="0.5", gp2="0"), quota, binding, a_shoot(name="dev", namespace="blue"))

        [applied] = site.api("GET", "namespaces/blue/appliedquotas").json()["items"]
        report = site.api("GET", "namespaces/garden-trial/quotas/total/usage").json()["items"][0]
        assert applied["spec"]["currency"] == report["currency"] == "EUR"

        for path in ("/quotas/garden-trial/total", "/namespaces/blue"):
            text = Reader(site.url, ADMIN, path).text()
            assert "Cost in EUR per hour" in text
            assert "5,000.00 EUR" in text
            assert " EUR in total" in text

        text = Reader(site.url, ADMIN, "/quotas/garden-trial/total").text()
        assert "5,000.00 EUR a month" in text

        for path in ("/usage?by=object", "/usage", "/clusters/blue/dev"):
            assert "EUR per hour" in Reader(site.url, ADMIN, path).text()

        assert site.plugin(ADMIN, "top", "-n", "blue") == 0
        assert "EUR/HOUR" in capsys.readouterr().out
        assert site.plugin(ADMIN, "-n", "blue") == 0
        assert "/5000.00 EUR" in capsys.readouterr().out

        site.have(
            a_quota(name="share", scope="project", metrics={"cost": "10"}),
            a_binding(name="other", namespace="blue", quotas=["share"]),
            a_request(namespace="blue", quota="share", metrics={"cost": "1"}),
        )
        assert site.plugin(ADMIN, "approve", "blue/request", "--yes") == 0
        assert "To grant cost: 1.00 EUR/h" in " ".join(capsys.readouterr().err.split())

        whole = partial(a_quota, scope="shared", metrics={"cost": "10"}, selects={"team": "typo"})
        site.have(whole(name="all"), whole(namespace="blue", parent="garden-trial/all"))
        assert site.plugin(ADMIN, "show", "garden-trial/all") == 0
        shown = " ".join("".join(capsys.readouterr()).split())
        assert "Namespaces <none>: the quota selects no namespace" in shown
        assert "10.00 EUR/h" in shown
        assert "cost is in EUR/h, and budget:cost is in EUR." in shown
