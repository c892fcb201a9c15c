"""Creates the sample store for the current format: `python -m tests.formats.make_sample`.

Run it once for each new format, and never change the sample of a format that has been released. The sample should
contain every kind of record, so extend `_tell_story` whenever you add one.
"""

import asyncio
import sys
import tempfile
from datetime import timedelta
from pathlib import Path

import orjson

from apis.garden import storage_keys
from quotaapi.__main__ import main
from storage.etcd.records import FORMAT
from tests import builders
from tests.formats.samples import DIRECTORY, NOW, dump_store, read_answers
from tests.harness.api import Api, Object
from tests.harness.etcd import running_etcd
from tests.harness.set_clock import SetClock
from tests.harness.timed_installation import TimedInstallation, timed_installation
from tests.waiting import until

GPU = "requests.nvidia.com/gpu"
NAMESPACES: dict[str, dict[str, str]] = {
    "platform": {},
    "vision": {"team": "vision", "department": "research"},
    "speech": {"team": "speech", "department": "research"},
    "moved": {"team": "speech"},
    "garden-dev": {"cost-center": "42"},
}
_DAYS = "from=2026-11-01&to=2026-12-02"
PATHS = (
    "appliedquotas",
    "cloudprofiles",
    "corrections",
    "crosssecretbindings",
    "meters",
    "privatesecretbindings",
    "quotaclaims",
    "quotarequests",
    "quotas",
    "quotausages",
    "secretbindings",
    "shootlimitranges",
    "shoots",
    f"bills?{_DAYS}&interval=day",
    f"bills?{_DAYS}&groupBy=quota",
    f"bills?{_DAYS}&groupBy=label:team",
    f"bills?{_DAYS}&quota=garden-trial/vision",
    f"namespaces/garden-trial/quotas/account/usage?include=bill&{_DAYS}",
    f"refusals?{_DAYS}",
)


def _quota(name: str, scope: str, period: str, **fields: object) -> Object:
    quota = builders.a_quota(name=name, scope=scope, metrics={GPU: "8", "cpu": "50"})
    quota["spec"] |= {"budget": {"period": period, "metrics": {"cost": "9000"}}, **fields}
    return quota


def _pod_claim(namespace: str, gpus: int, name: str = "train") -> Object:
    amounts = {GPU: str(gpus), "cost": str(2 * gpus)}
    return builders.a_claim(name, amounts, namespace=namespace, binding=None)


async def _have_quotas(api: Api) -> None:
    research = {"matchLabels": {"department": "research"}}
    vision = {"matchLabels": {"team": "vision"}}
    department = _quota("research", "shared", "Quarter", namespaceSelector=research)
    department["metadata"]["namespace"] = "platform"
    parent = {"namespace": "platform", "name": "research"}
    await api.have(
        builders.a_meter("pods", action="Deny", prices=[{"metric": GPU, "perHour": "2"}]),
        department,
        _quota("vision", "shared", "Quarter", namespaceSelector=vision, parentRef=parent),
        _quota("per-namespace", "project", "Week", namespaceSelector=research, action="Warn"),
    )


async def _have_shoots(api: Api) -> None:
    limit = {"type": "Shoot", "max": {"cpu": "100"}}
    await api.have(
        builders.a_priced_profile(small="0.5", gp2="0.001"),
        _quota("account", "secret", "Month", clusterLifetimeDays=60),
        builders.a_binding(quotas=["account"]),
        builders.a_binding(kind="SecretBinding", name="plain", quotas=["account"]),
        builders.a_binding(kind="PrivateSecretBinding", name="own"),
        builders.an_object(
            "ShootLimitRange", name="sizes", namespace="garden-dev", spec={"limits": [limit]}
        ),
        builders.a_shoot(machines=2),
    )


async def _have_running_pod(api: Api) -> None:
    claim = builders.a_metered_claim("web")
    amounts = {"requests.cpu": "500m", "cost": "20m"}
    claim["spec"]["metrics"] = amounts
    await api.have(claim)
    status = {"status": {"running": amounts, "observed": amounts}}
    assert (await api.patch("QuotaClaim", "garden-dev", "web/status", status)).status == 200


async def _tell_story(installation: TimedInstallation, clock: SetClock) -> None:
    api = installation.apis[0]
    installation.cluster.secrets.add(("garden-dev", "account"))
    installation.label("moved", NAMESPACES["speech"])
    await _have_quotas(api)
    await _have_shoots(api)
    await _have_running_pod(api)
    await api.have(_pod_claim("vision", 4), _pod_claim("speech", 1), _pod_claim("moved", 1))
    await api.have(builders.a_request(namespace="vision", quota="vision", metrics={GPU: "2"}))
    approval = "namespaces/vision/quotarequests/request/approval"
    assert (await api.request("PATCH", approval, {"decision": "Grant"})).status == 200

    clock.set(NOW - timedelta(days=1))
    for namespace in ("speech", "moved"):
        assert (await api.delete("QuotaClaim", namespace, "train")).status == 200
    installation.label("moved", NAMESPACES["moved"])
    await api.have(builders.a_correction("credit", "vision", "2026-11-30", {"cost": "-10"}))
    assert (await api.create(_pod_claim("vision", 99, "too-large"))).status == 403

    clock.set(NOW)
    awaited = (
        storage_keys.REFUSALS,
        storage_keys.RETIRED_SPENDING,
        storage_keys.days_prefix(NOW.date() - timedelta(days=1)),
    )

    async def has_caught_up() -> bool:
        stored = (await dump_store(installation.etcd_url)).decode()
        return all(prefix in stored for prefix in awaited)

    await until(has_caught_up, seconds=300)


async def make_sample(folder: Path, directory: Path) -> None:
    clock = SetClock(directory / "clock", NOW - timedelta(days=4))
    with running_etcd(directory / "etcd") as etcd:
        async with timed_installation(
            directory, etcd.endpoint, [clock.program()], NAMESPACES
        ) as installation:
            await _tell_story(installation, clock)
            answers = await read_answers(installation.apis[0], PATHS)
        await asyncio.to_thread(folder.mkdir)
        (folder / "store.jsonl").write_bytes(await dump_store(etcd.endpoint))
        (folder / "answers.json").write_bytes(orjson.dumps(answers, option=orjson.OPT_INDENT_2))
        export = ["export", str(folder / "export.jsonl"), "--etcd-servers", etcd.endpoint]
        assert await asyncio.to_thread(main, export) == 0


if __name__ == "__main__":
    target = DIRECTORY / f"format-{FORMAT}"
    if target.exists():
        sys.exit(f"{target} exists. The sample of a released format must never change.")
    with tempfile.TemporaryDirectory() as temporary:
        asyncio.run(make_sample(target, Path(temporary)))
