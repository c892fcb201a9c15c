"""With the shipped roles, a sponsor can give a cluster more time, and the project's admin can't."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.gardener.shoot import (
    CHOSEN_EXPIRATION,
    CREATION_TIME,
    EXPIRATION,
    REGULAR_EXPIRATION,
    SPENT_BUDGETS,
)
from apis.meta import affected_objects, field_warnings
from apis.meta.encoding.codec import encode
from apis.meta.types.times import format_rfc3339
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from quotaapi.kube.api_client import MERGE_PATCH
from tests.helpers.clients.api import GROUP_PATH
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.people import Hands
from tests.helpers.kubernetes.project import PRIVATE, Project, a_project
from tests.helpers.objects.builders import a_request, a_worker, restored

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

FAR = "2999-01-01T00:00:00Z"

SPENT = {"metrics": {"cpu": "1m"}, "period": "Once", "whenSpent": "Expire"}
"""A budget that a Shoot spends within seconds."""


@pytest.fixture
def project(cluster: RealCluster, tmp_path: Path) -> Iterator[Project]:
    with a_project(cluster, tmp_path) as created:
        yield created


def edit_annotations(project: Project, *edits: str) -> None:
    assert project.as_admin("annotate", "--overwrite", "shoot/shoot", *edits) == ""


def dates(project: Project) -> tuple[str, str | None]:
    """Returns the Shoot's expiration and its chosen date."""
    annotations = project.metadata()["annotations"]
    return annotations[EXPIRATION], annotations.get(CHOSEN_EXPIRATION)


def grant_days(project: Project, days: int) -> None:
    request = a_request(namespace=project.name, quota="trial", days=days)
    request["spec"]["quotaRef"]["namespace"] = project.quota_namespace
    assert project.as_admin("create", "-f", "-", stdin=encode(request)) == ""
    assert kubectl_quota([f"--kubeconfig={project.sponsor}", "approve", f"{project.name}/request", "--yes"]) == 0


@pytest.mark.parametrize("mode", ["--server-side=false", "--server-side=true"])
def test_approved_days_move_the_date_and_applying_again_keeps_it(cluster, project: Project, mode) -> None:
    project.apply_shoot(mode)
    assert project.shows_day(14)

    grant_days(project, 30)

    cluster.wait(lambda: project.shows_day(44))
    before = project.metadata()["annotations"]
    project.apply_shoot(mode)
    assert project.metadata()["annotations"] == before


@pytest.mark.parametrize("reason", ["lifetime", "budget"])
def test_only_the_sponsor_can_lift_an_expiration(cluster, project: Project, reason: str) -> None:
    namespace = project.quota_namespace
    project.apply_shoot()
    if reason == "budget":
        project.edit_quota(clusterLifetimeDays=None, budget=SPENT)
        both = {SPENT_BUDGETS, REGULAR_EXPIRATION}
        cluster.wait(lambda: both & project.metadata()["annotations"].keys() == {SPENT_BUDGETS})
    before = project.metadata()["annotations"]
    annotate = ("annotate", "--overwrite", "shoot/shoot")
    unbind = ("patch", PRIVATE, "binding", "--type=merge", "-p", '{"quotas": []}')

    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}={FAR}"), f"{namespace}/trial")
    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}={FAR}", f"{CREATION_TIME}={FAR}"), f"{namespace}/trial")
    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}=never"), "RFC 3339")
    for edits in (
        (f"{EXPIRATION}-", f"{SPENT_BUDGETS}-"),
        (f"{CHOSEN_EXPIRATION}={FAR}",),
        (f"{REGULAR_EXPIRATION}={FAR}", f"{SPENT_BUDGETS}={namespace}/trial={FAR}"),
    ):
        assert project.as_admin(*annotate, *edits) == ""
        assert project.metadata()["annotations"] == before
    for command in (unbind, ("delete", PRIVATE, "binding", "--wait=false")):
        assert mentions(project.as_admin(*command), "update", f"{namespace}/trial")

    assert Hands(cluster, project.sponsor, project.name)(*unbind) == ""
    cluster.wait(lambda: EXPIRATION not in project.metadata()["annotations"])


@pytest.mark.parametrize("tool", ["apply", "server-side", "helm"])
def test_a_date_that_is_taken_out_of_the_manifest_follows_the_lifetime(cluster, project: Project, tool: str) -> None:
    chosen = format_rfc3339(datetime.now(UTC) + timedelta(days=3))
    project.deploy(tool, project.manifest(annotations={EXPIRATION: chosen}))
    assert dates(project) == (chosen, chosen)

    project.deploy(tool, project.manifest())

    assert dates(project) == (project.day(14), None)
    project.edit_quota(clusterLifetimeDays=20)
    cluster.wait(lambda: project.shows_day(20))


def test_a_date_that_was_set_by_hand_stays_until_it_is_removed(cluster, project: Project) -> None:
    project.apply_shoot()
    chosen = project.day(3)
    edit_annotations(project, f"{EXPIRATION}={chosen}")
    project.deploy("apply", project.manifest(a_worker(maximum=2)))
    assert dates(project) == (chosen, chosen)

    edit_annotations(project, f"{EXPIRATION}-")
    assert dates(project) == (project.day(14), None)

    edit_annotations(project, f"{EXPIRATION}={chosen}")
    project.deploy("replace", project.manifest())
    assert dates(project) == (project.day(14), None)

    project.edit_quota(clusterLifetimeDays=20)
    cluster.wait(lambda: project.shows_day(20))


def test_a_file_without_a_date_keeps_a_sponsors_extension(cluster, project: Project) -> None:
    project.apply_shoot()
    extended = project.day(60)
    extend = ("annotate", "--overwrite", "shoot/shoot", f"{EXPIRATION}={extended}")
    assert Hands(cluster, project.sponsor, project.name)(*extend) == ""

    for machines, tool in enumerate(("apply", "server-side", "replace"), start=2):
        project.deploy(tool, project.manifest(a_worker(maximum=machines)))
        assert dates(project) == (extended, None), tool


def test_a_copy_from_before_a_grant_gets_a_warning_with_both_dates(cluster, project: Project) -> None:
    project.apply_shoot()
    saved = restored(project.shoot(), project.name)
    grant_days(project, 30)
    cluster.wait(lambda: project.shows_day(44))

    told = project.deploy("apply", saved)

    assert mentions(told, "Warning", project.day(44), project.day(14)), told
    assert project.shows_day(14)


@pytest.mark.parametrize("reason", ["lifetime", "budget"])
def test_removing_a_chosen_date_gains_no_time_beyond_the_limit(cluster, project: Project, reason: str) -> None:
    namespace = project.quota_namespace
    # The earlier creation time shortens the Shoot's life, so losing that annotation would gain time.
    began = format_rfc3339(datetime.now(UTC) - timedelta(days=5))
    project.deploy("apply", project.manifest(annotations={CREATION_TIME: began}))
    if reason == "budget":
        project.edit_quota(budget=SPENT)
        cluster.wait(lambda: SPENT_BUDGETS in project.metadata()["annotations"])
    before = project.metadata()["annotations"]
    choose = f"{EXPIRATION}={project.day(0.5)}"

    for edits in (
        (f"{CREATION_TIME}-", f"{SPENT_BUDGETS}-", f"{REGULAR_EXPIRATION}-", f"{CHOSEN_EXPIRATION}-"),
        (f"{CHOSEN_EXPIRATION}={FAR}", f"{REGULAR_EXPIRATION}={FAR}", f"{SPENT_BUDGETS}={namespace}/trial={FAR}"),
    ):
        edit_annotations(project, choose)
        edit_annotations(project, f"{EXPIRATION}-", *edits)
        assert project.metadata()["annotations"] == before, edits

    edit_annotations(project, choose)
    told = project.deploy("replace", project.manifest(annotations={CREATION_TIME: FAR}), status=1)
    assert mentions(told, began), told
    project.deploy("replace", project.manifest())
    assert dates(project) == (before[EXPIRATION], None)


def test_after_a_notice_the_project_keeps_deploying_but_gains_no_time(cluster, project: Project) -> None:
    project.apply_shoot()
    sponsor = Hands(cluster, project.sponsor, project.name)
    annotate = ("annotate", "--overwrite", "shoot/shoot")
    sponsor("delete", PRIVATE, "binding", "--wait=false")
    assert sponsor(*annotate, f"{EXPIRATION}={project.day(7)}") == ""

    assert mentions(project.as_admin(*annotate, f"{EXPIRATION}={project.day(14)}"), "Forbidden", "binding", "owner")
    for tool in ("apply", "server-side", "replace"):
        project.deploy(tool, project.manifest())
        assert project.shows_day(7), tool

    assert sponsor(*annotate, f"{EXPIRATION}={project.day(14)}") == ""
    assert project.shows_day(14)


async def test_kube_apiserver_passes_on_the_digest_and_the_shoots_of_a_dry_run(cluster, project: Project) -> None:
    project.apply_shoot()
    path = f"{GROUP_PATH}/namespaces/{project.quota_namespace}/quotas/trial?dryRun=All&{field_warnings.PARAMETER}=true"
    digests = []

    async with cluster.session() as session:
        for days in (7, 7, 8):
            patch = {"spec": {"clusterLifetimeDays": days}}
            async with session.patch(path, json=patch, headers={"Content-Type": MERGE_PATCH}) as response:
                digests.append(response.headers[affected_objects.EFFECTS_HEADER])
                (listed,) = (await response.json())[field_warnings.FIELD][-1]["affected"]["items"]
                assert listed["name"].endswith("/shoot")

    assert digests[0] == digests[1] != digests[2]
