"""A copy of a Shoot from before an extension can't delete the cluster, however it is applied."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from admission.shoots.dates import ShootDates
from admission.shoots.lifetimes import path_of
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from tests.helpers.clients.api import have
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import NOW
from tests.helpers.kubernetes.workplace import Workplace
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("kubectl_minor")]

SHOOT = "namespaces/garden-dev/shoots/shoot"
OLD_DATE = format_rfc3339(NOW + timedelta(days=14))
EXTENDED = NOW + timedelta(days=44)


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "clock", NOW)


@pytest.fixture(scope="module")
def server(clock: SetClock, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    folder = tmp_path_factory.mktemp("saved-copies")
    with running_etcd(folder / "etcd") as etcd, clock.server(folder / "data", etcd.endpoint) as process:
        yield process


@pytest.fixture(scope="module")
def saved(server: ServerProcess, clock: SetClock) -> Object:
    """A copy as `kubectl get` prints it. The Shoot has since been extended, and the copy's date has passed."""
    have(server.request, a_profile(), a_quota(days=14), a_binding(quotas=["quota"]), a_shoot())
    copy: Object = server.request("GET", SHOOT).json()
    extended = copy | {"metadata": copy["metadata"] | {"annotations": {EXPIRATION: format_rfc3339(EXTENDED)}}}
    server.request("PUT", SHOOT, extended).raise_for_status()
    clock.set(NOW + timedelta(days=15))
    del copy["metadata"]["managedFields"]
    return copy


@pytest.fixture
def user(server: ServerProcess, saved: Object, tmp_path: Path) -> Workplace:
    place = Workplace(tmp_path, server.data_dir / "admin.kubeconfig", "garden-dev")
    place.write("outdated.yaml", saved)
    metadata = {name: value for name, value in saved["metadata"].items() if name != "resourceVersion"}
    place.write("saved.yaml", saved | {"metadata": metadata})
    return place


@pytest.mark.parametrize(
    "command",
    [
        "apply -f saved.yaml",
        "apply --force -f saved.yaml",
        "apply --server-side --force-conflicts -f saved.yaml",
        "replace -f saved.yaml",
        "patch shoot shoot --patch-file saved.yaml",
        f"annotate --overwrite shoot shoot {EXPIRATION}={OLD_DATE}",
    ],
)
def test_a_date_that_has_passed_is_refused(server: ServerProcess, saved: Object, user: Workplace, command: str) -> None:
    told = user.run(f"kubectl -n garden-dev {command}", status=1)

    shoot = server.request("GET", SHOOT).json()
    assert (shoot["metadata"]["uid"], ShootDates.of(shoot).expires) == (saved["metadata"]["uid"], EXTENDED)
    assert mentions(told, "Forbidden", OLD_DATE)
    assert path_of(EXPIRATION) in told


@pytest.mark.parametrize("flags", ["", "--force"])
@pytest.mark.parametrize("date", [OLD_DATE, format_rfc3339(EXTENDED - timedelta(days=1))])
def test_an_outdated_copy_is_refused(server: ServerProcess, saved: Object, user: Workplace, date, flags) -> None:
    user.write("copy.yaml", saved | {"metadata": saved["metadata"] | {"annotations": {EXPIRATION: date}}})

    told = user.run(f"kubectl apply {flags} -f copy.yaml", status=1)

    shoot = server.request("GET", SHOOT).json()
    assert (shoot["metadata"]["uid"], ShootDates.of(shoot).expires) == (saved["metadata"]["uid"], EXTENDED)
    assert mentions(told, "Forbidden", "metadata.resourceVersion")


def test_a_copy_that_was_current_is_refused_the_second_time(server: ServerProcess, user: Workplace) -> None:
    path = "namespaces/garden-dev/shoots/twice"
    have(server.request, a_shoot("twice"))
    copy = server.request("GET", path).json()
    del copy["metadata"]["managedFields"]
    user.write("copy.yaml", copy)
    user.run("kubectl apply -f copy.yaml")
    version = {"resourceVersion": copy["metadata"]["resourceVersion"]}
    user.write("controller.yaml", {"metadata": version | {"finalizers": ["gardener"]}, "status": {"seed": "east"}})

    assert "Forbidden" in user.run("kubectl apply --force -f copy.yaml", status=1)

    assert server.request("GET", path).json()["metadata"]["uid"] == copy["metadata"]["uid"]
    for flags in ("", "--subresource=status"):
        patch = f"kubectl -n garden-dev patch shoot twice {flags} --type=merge --patch-file controller.yaml"
        assert "Conflict" in user.run(patch, status=1)


@pytest.mark.parametrize("date", [OLD_DATE, format_rfc3339(EXTENDED + timedelta(days=1)), "no date", None])
def test_any_other_outdated_patch_is_a_conflict(saved: Object, user: Workplace, date: str | None) -> None:
    metadata = {"resourceVersion": saved["metadata"]["resourceVersion"], "annotations": {EXPIRATION: date}}
    user.write("patch.yaml", {"metadata": metadata})

    told = user.run("kubectl -n garden-dev patch shoot shoot --type=merge --patch-file patch.yaml", status=1)

    assert "Conflict" in told


def test_an_outdated_replacement_is_a_conflict_so_that_a_provisioner_retries(user: Workplace) -> None:
    assert "Conflict" in user.run("kubectl replace -f outdated.yaml", status=1)


def test_an_update_of_the_status_ignores_the_date(server: ServerProcess, user: Workplace) -> None:
    user.run("kubectl replace --subresource=status -f saved.yaml")

    assert ShootDates.of(server.request("GET", SHOOT).json()).expires == EXTENDED
