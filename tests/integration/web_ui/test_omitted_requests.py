"""More quota doesn't help a pod that omits a limited request, so no screen shows its refusal as an exceeded limit."""

from pathlib import Path

import pytest

from apis.garden.v1beta1.common.omitted_resources import OMITTED
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.ui.installation import installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration


def test_a_team_sees_what_its_pods_must_specify(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    reference = {"resource": "pods", "name": "web", "workload": "Deployment/web"}
    claim = a_claim("web", {"pods": "1"}, namespace="shop", binding=None, objectRef=reference)
    claim["metadata"]["annotations"] = {OMITTED: "requests.cpu=proxy"}
    with installed(tmp_path) as site:
        user = site.user("view@shop")
        site.cluster.add_namespace("shop", labels={"team": "shop"})
        site.have(
            a_quota(namespace="platform", scope="shared", metrics={"requests.cpu": "4"}, selects={"team": "shop"})
        )
        assert site.api("POST", "namespaces/shop/quotaclaims", claim).status_code == 403
        wait_until(lambda: site.api("GET", "namespaces/shop/refusals").json()["items"])

        page = Reader(site.url, user, "/?namespace=shop")
        assert site.plugin(user, home="shop") == 0
        (row,) = page.texts("#refusals tbody tr")
        for text in (capsys.readouterr().out, page.texts(".items li")[0], row):
            assert "Pods must specify requests.cpu" in text
            assert "Deployment/web" in text

        assert site.plugin(user, "refusals", home="shop") == 0
        printed = capsys.readouterr()
        assert "requests.cpu(omitted)" in printed.out
        assert "LimitRange" in printed.err
