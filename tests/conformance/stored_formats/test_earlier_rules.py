"""Objects that today's rules would refuse stay usable, if an earlier server has stored them.

`earlier-rules/store.jsonl` is the store of a server at commit 00731a31, at the time `NOW`. It has empty fields,
settings without an effect, a grant from another period, and Shoots that exceed a limit on their storage's class or
break a limit range. The manifests are in the annotation that `kubectl apply` leaves.
"""

import asyncio
from pathlib import Path

import pytest

from apis.meta.fieldmanager.apply import LAST_APPLIED, last_applied
from quotaapi.__main__ import main
from tests.helpers.clients.api import Api, Object, path_of
from tests.helpers.etcd.inspection import assert_exact, current_revision, running_etcd
from tests.helpers.etcd.samples import DIRECTORY, NOW, fill_store
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

KINDS = {"CloudProfile": 1, "Quota": 5, "CrossSecretBinding": 2, "Meter": 1, "ShootLimitRange": 1, "Shoot": 4}
"""The number of applied objects of each kind."""


async def change_labels(api: Api, obj: Object, value: str) -> None:
    """Sets a label with a replace, a merge patch, and a server-side apply of the object's original manifest."""
    path = f"{path_of(obj)}/{obj['metadata']['name']}"

    def labelled(body: Object, way: str) -> Object:
        return body | {"metadata": body["metadata"] | {"labels": {"updated": f"{value}-{way}"}}}

    async def is_replaced() -> bool:
        answer = await api.update(labelled((await api.request("GET", path)).body, "replace"))
        assert answer.status in (200, 409), answer  # A controller may have written the status meanwhile.
        return answer.status == 200

    await until(is_replaced)
    for form, body, query in (
        ("merge-patch+json", {"metadata": {}}, {}),
        ("apply-patch+yaml", last_applied(obj), {"fieldManager": "git", "force": "true"}),
    ):
        headers = {"Content-Type": f"application/{form}"}
        answer = await api.request("PATCH", path, labelled(body, form[:5]), headers=headers, params=query)
        assert answer.status == 200, answer


async def update_everything(etcd_url: str, directory: Path, clock: SetClock) -> None:
    loaded = current_revision(etcd_url)
    assert_exact(etcd_url, "--from-revision", str(loaded))
    with ServerProcess(directory, etcd_servers=etcd_url, program=clock.program()) as server:
        async with server.client() as session:
            api = Api(session)
            for kind, number in KINDS.items():
                applied = [
                    obj for obj in await api.items(kind) if LAST_APPLIED in obj["metadata"].get("annotations", ())
                ]
                assert len(applied) == number, kind
                for obj in applied:
                    await change_labels(api, obj, directory.name)
            for name in ("daily", "granted"):
                budget = {"metrics": {"cpu": str(8000 + loaded)}}
                answer = await api.patch("Quota", "garden-trial", name, {"spec": {"budget": budget}})
                assert answer.status == 200, answer
    assert_exact(etcd_url, "--history", "--from-revision", str(loaded))


@pytest.mark.integration
@pytest.mark.slow
async def test_the_store_opens_verifies_exports_imports_and_can_be_updated(tmp_path: Path) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    export = str(tmp_path / "export.jsonl")
    with running_etcd(tmp_path / "etcd") as etcd:
        await fill_store(etcd.endpoint, DIRECTORY / "earlier-rules")
        assert await asyncio.to_thread(main, ["export", export, "--etcd-servers", etcd.endpoint]) == 0
        await update_everything(etcd.endpoint, tmp_path / "opened", clock)
    with running_etcd(tmp_path / "new-etcd") as etcd:
        assert await asyncio.to_thread(main, ["import", export, "--etcd-servers", etcd.endpoint]) == 0
        await update_everything(etcd.endpoint, tmp_path / "imported", clock)
