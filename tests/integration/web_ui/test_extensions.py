"""An extension only depends on the date that it saw, and a manifest's unchanged date is no extension."""

import asyncio
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest
from aiohttp import web

from admission.shoots.dates import ShootDates
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, a_shoot, a_worker
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.ui import installation
from tests.helpers.ui.form_setup import home
from tests.helpers.ui.installation import ADMIN, Installation, fetch
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration

DATE = datetime.now(UTC).replace(microsecond=0) + timedelta(days=8)
LATER = DATE + timedelta(days=30)
CLIENTS = {"form": "shoots/shoot", "plugin": "shoots/shoot", "claim": "quotaclaims/claim"}


def dated(date: datetime, path: str) -> Object:
    text = format_rfc3339(date)
    return (
        {"metadata": {"annotations": {EXPIRATION: text}}} if "shoots/" in path else {"spec": {"expirationTime": text}}
    )


def date_of(site: Installation, path: str) -> datetime | None:
    obj = site.api("GET", path).json()
    return ShootDates.of(obj).expires if "shoots/" in path else parse_rfc3339(obj["spec"]["expirationTime"])


def have_object(site: Installation, path: str) -> None:
    _, namespace, plural, _ = path.split("/")
    shoot = a_shoot(namespace=namespace, workers=[a_worker(maximum=2)])
    obj = shoot if plural == "shoots" else a_claim(metrics={"cpu": "1"}, namespace=namespace)
    site.have(obj | {key: obj[key] | value for key, value in dated(DATE, path).items()})


@pytest.fixture
def project(site: Installation, home: str) -> str:
    site.have(a_quota(namespace=home, days=60), a_binding(namespace=home, quotas=["quota"], quota_namespace=home))
    return home


def extend(site: Installation, project: str, client: str, meanwhile: Callable[[], object]) -> bool:
    """Extends by a week, and returns whether that succeeded. `meanwhile` runs just before each attempt arrives."""
    forward = installation.Proxy.handle

    async def handle(proxy: installation.Proxy, request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "PATCH" and "dryRun" not in request.query:
            await asyncio.to_thread(meanwhile)
        return await forward(proxy, request)

    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(installation.Proxy, "handle", handle)
        if client != "form":
            return site.plugin(ADMIN, "extend", f"{project}/{CLIENTS[client].split('/')[1]}", "--days", "7") == 0
        page = Reader(site.url, ADMIN, f"/clusters/{project}/shoot/extend")
        page.press("Extend the cluster")
        assert page.status in (200, 409)
        return page.status == 200


@pytest.mark.parametrize("client", CLIENTS)
def test_a_busy_provisioner_does_not_stop_an_extension(site: Installation, project: str, client: str) -> None:
    path = f"namespaces/{project}/{CLIENTS[client]}"
    have_object(site, path)
    steps = count()

    def report_progress() -> None:
        step = next(steps)
        site.api("PATCH", path, {"metadata": {"annotations": {"step": str(step)}}}).raise_for_status()
        if client != "claim":
            site.api("PATCH", f"{path}/status", {"status": {"lastOperation": {"progress": step}}}).raise_for_status()

    assert extend(site, project, client, report_progress)

    date = date_of(site, path)
    assert next(steps) > 0
    assert date is not None
    assert date.date() == (DATE + timedelta(days=7)).date()


@pytest.mark.parametrize("change", ["extended", "replaced"])
@pytest.mark.parametrize("client", CLIENTS)
def test_an_extension_only_applies_to_what_it_saw(site, project: str, client: str, change: str, capsys) -> None:
    path = f"namespaces/{project}/{CLIENTS[client]}"
    have_object(site, path)

    def interfere() -> None:
        if change == "extended":
            site.api("PATCH", path, dated(LATER, path)).raise_for_status()
        else:
            site.api("DELETE", path).raise_for_status()
            have_object(site, path)

    assert not extend(site, project, client, interfere)

    assert date_of(site, path) == (LATER if change == "extended" else DATE)
    assert client == "form" or mentions(capsys.readouterr().err, "changed or replaced")


def test_a_member_shrinks_a_cluster_with_its_dated_manifest_while_the_budget_is_spent(site, project, capsys) -> None:
    path = f"namespaces/{project}/shoots/shoot"
    have_object(site, path)
    budget = {"metrics": {"cpu": "1u"}, "period": "Once", "whenSpent": "Expire"}
    site.api("PATCH", f"namespaces/{project}/quotas/quota", {"spec": {"budget": budget}}).raise_for_status()
    wait_until(lambda: date_of(site, path) != DATE)
    deadline = date_of(site, path)
    member = site.user(f"edit@{project}")
    manifest = dated(DATE, path) | {"spec": a_shoot(workers=[a_worker(maximum=1)])["spec"]}

    applied = fetch(
        "PATCH",
        f"{site.cluster.url}{GROUP_PATH}/{path}",
        member,
        json=manifest,
        headers={"Content-Type": "application/merge-patch+json"},
        verify=str(site.cluster.server.authorities.kube.path),
    )

    assert applied.status_code == 200, applied.text
    assert applied.json()["spec"]["cloud"]["aws"]["workers"][0]["autoScalerMax"] == 1
    assert site.plugin(member, "extend", f"{project}/shoot", "--until", format_rfc3339(DATE)) == 1
    assert mentions(capsys.readouterr().err, "can't be extended", f"{project}/quota")
    assert date_of(site, path) == deadline

    by_sponsor = site.api("PATCH", path, manifest)

    assert mentions(by_sponsor.headers["Warning"], "postpones", f"{project}/quota", format_rfc3339(DATE))
    assert date_of(site, path) == DATE
