"""The plugin with claims, under quotas that select namespaces."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from apis.meta.encoding.codec import decode_json, encode_yaml
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main
from quotaapi.cli.kubectl_quota.commands import DOES_NOT_FIT
from tests.helpers.clients.api import have
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

Run = Callable[..., tuple[int, str]]
LICENSES = "example.com/licenses"
DISK = "example.com/disk"
HERE = {"kubernetes.io/metadata.name": "garden-dev"}


def claim(name: str, licenses: int) -> Object:
    return a_claim(name, {LICENSES: str(licenses), DISK: "1Gi"}, binding=None)


@pytest.fixture(scope="module")
def claimed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A server on which `build` uses 2 of 5 licences. Only a shoot is charged to the quota `bound`."""
    with ServerProcess(tmp_path_factory.mktemp("server") / "data") as server:
        have(
            server.request,
            a_profile(),
            a_quota(name="team", scope="shared", metrics={LICENSES: "5", DISK: "10Gi"}, selects=HERE),
            a_quota(name="each", scope="project", metrics={LICENSES: "9"}, selects=HERE),
            a_quota(name="bound"),
            a_binding(quotas=["bound"]),
            a_shoot(name="demo"),
            claim("build", 2),
        )
        yield server


@pytest.fixture
def quota(claimed: ServerProcess, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> Run:
    """Runs the plugin, with `file` for `-f`. Returns its exit code, and its output with single spaces."""

    def run(*arguments: str, file: Object | None = None) -> tuple[int, str]:
        if file is not None:
            (tmp_path / "claim.yaml").write_bytes(encode_yaml(file))
            arguments += ("-f", str(tmp_path / "claim.yaml"))
        kubeconfig = claimed.data_dir / "admin.kubeconfig"
        code = main([*arguments, f"--kubeconfig={kubeconfig}", "-n", "garden-dev"])
        return code, re.sub(" +", " ", "".join(capsys.readouterr()))

    return run


def test_amounts_of_an_own_metric_are_shown_in_the_format_of_its_limit(quota: Run) -> None:
    _, shown = quota()

    assert f"garden-trial/team {LICENSES} 2 5 40% 3 0\n" in shown
    assert f"garden-trial/team {DISK} 1Gi 10Gi 10% 9Gi 0\n" in shown


def test_a_shared_quota_says_who_shares_it(quota: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TTY_COMPATIBLE", "1")

    assert "shared by all selected namespaces" in quota()[1]


def test_top_shows_clusters_and_claims(quota: Run) -> None:
    _, shown = quota("top")
    listed = decode_json(quota("top", "-o", "json")[1].encode()).value

    assert shown.startswith("CLUSTER CPUS ")
    assert "\ndemo 2 " in shown
    assert f"\nCLAIM {DISK.upper()} {LICENSES.upper()}\nbuild 1Gi 2\n" in shown
    assert [item["object"]["kind"] for item in listed["items"]] == ["Shoot", "QuotaClaim"]


def test_why_explains_a_claim_that_does_not_fit_with_its_own_quotas(quota: Run) -> None:
    code, shown = quota("why", file=claim("large", 4))

    assert code == DOES_NOT_FIT
    assert f"{LICENSES}: it needs 4, and garden-trial/team has 3 of 5 left." in shown
    assert f"garden-trial/each {LICENSES} 2 9" in shown
    assert "garden-trial/bound" not in shown


@pytest.mark.parametrize(("name", "licenses"), [("new", 3), ("build", 5)])
def test_why_counts_only_increases_and_stores_nothing(quota: Run, name: str, licenses: int) -> None:
    code, shown = quota("why", file=claim(name, licenses))

    assert (code, shown.splitlines()[0]) == (0, "It fits.")
    assert f"garden-trial/team {LICENSES} 2 5" in shown


def test_why_reports_an_invalid_claim_as_an_error(quota: Run) -> None:
    code, shown = quota("why", file=a_claim("typo", {"licenses": "1"}, binding=None))

    assert code == 1
    assert "spec.metrics[licenses]" in shown


def test_more_of_an_own_metric_is_granted_on_a_quota_with_a_selector(quota: Run) -> None:
    terms = ("--quota=garden-trial/each", f"--metric={LICENSES}=1", "--reason=a release")
    assert quota("request", "more", *terms)[0] == 0
    assert quota("approve", "more", "--yes")[0] == 0

    assert f"The request garden-dev/more adds {LICENSES}: 1" in quota()[1]
    assert quota("deny", "more")[0] == 0
