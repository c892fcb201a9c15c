"""What a namespace's page says remains, and how a member finds the objects that use it."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration

CPU = "requests.cpu"


def test_a_quota_that_only_warns_does_not_decide_what_is_left(site, capsys) -> None:
    for name in ("shop", "search"):
        site.cluster.add_namespace(name, labels={"team": name, "department": "web"})
    soft = a_quota(name="soft", scope="shared", metrics={CPU: "4"}, selects={"team": "shop"})
    soft["spec"]["action"] = "Warn"
    site.have(soft, a_quota(name="hard", scope="shared", metrics={CPU: "40"}, selects={"department": "web"}))
    site.have(a_claim("pods", {CPU: "6"}, namespace="shop", binding=None))
    site.have(a_claim("pods", {CPU: "16"}, namespace="search", binding=None))
    member = site.user("view@shop")

    tile = Reader(site.url, member, "/namespaces/shop").tiles()["CPUs"]

    assert tile.amount == "18 left"
    assert mentions(tile.text, "22 of 40", "garden-trial/soft", "warns", "6 of 4")
    assert site.plugin(member, home="shop") == 0
    output = capsys.readouterr()
    assert mentions(output.out, "garden-trial/hard", 18)
    assert mentions(output.out + output.err, "garden-trial/soft", "6 of 4")
    assert "looser" not in output.out + output.err


@pytest.mark.parametrize("words", ["Job/pretrain-segmenter", "pod of job/pretrain"])
def test_search_finds_the_workload_that_its_rows_show(site, words: str) -> None:
    namespace = f"lab-{len(words)}"
    reference = {"cluster": "east", "resource": "pods", "namespace": namespace, "name": "worker-0"}
    reference["workload"] = "Job/pretrain-segmenter"
    site.have(a_claim("pod", {CPU: "1"}, namespace=namespace, binding=None, objectRef=reference))

    page = Reader(site.url, site.user(f"view@{namespace}"), f"/search?namespace={namespace}&q={words}")

    page.shows("tr", namespace, "Job/pretrain-segmenter")
