"""The cell that lists a bill's gaps in an export."""

from apis.garden.v1beta1.wire.bill import RawGap
from quotaapi.console.model.gaps import gaps_cell


def test_the_gaps_of_shoots_cannot_hide_that_of_a_shared_cluster() -> None:
    of_shoot: RawGap = {"cluster": "dev", "namespace": "garden-dev", "startTime": "2026-01-01T00:00:00Z"}

    cell = gaps_cell([*[of_shoot] * 100, {"cluster": "east", "startTime": "2026-01-02T00:00:00Z"}])

    assert "2026-01-02T00:00:00Z/.. east" in cell
    assert cell.endswith("and 21 more")


def test_a_namespaces_row_only_has_its_own_gaps() -> None:
    start = "2026-01-01T00:00:00Z"
    gap: RawGap = {"cluster": "east", "startTime": start, "meters": ["pods"], "affectedNamespaces": ["lab", "shop"]}

    assert gaps_cell([gap]) == f"{start}/.. east (pods) for lab, shop"
    assert gaps_cell([gap], namespace="shop") == f"{start}/.. east (pods) for shop"
    assert gaps_cell([gap], namespace="other") == ""
