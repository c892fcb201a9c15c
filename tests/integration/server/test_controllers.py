"""The controllers in server processes on a real etcd."""

import asyncio
import os
import re
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from quotaapi.cli.verify.revisions import RevisionRange, verify
from quotaapi.cli.verify.stored_objects import Change
from quotaapi.cli.verify.verifier import Verifier
from quotaapi.controllers.runtime.leader_election import TTL_SECONDS
from tests.helpers.clients.api import Api
from tests.helpers.clients.burst import burst, split
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.gateway import b64, call_kv
from tests.helpers.etcd.inspection import assert_exact, counters
from tests.helpers.objects.builders import MACHINES, a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

QUOTA_KEY = "/registry/garden.sapcloud.io/quotas/garden-trial/quota"
OFTEN = ("--resync-interval", "500ms")


def metric(server: ServerProcess, name: str) -> float:
    text = server.request("GET", "/metrics").text
    found = re.search(rf"^{name} (\S+)$", text, re.MULTILINE)
    assert found, f"no {name}"
    return float(found[1])


async def have_quota(api: Api, cpu: str = "100k", **more: str) -> None:
    await api.have(
        a_profile(),
        a_quota(name="quota", metrics={"cpu": cpu, "gpu": "100k", **more}),
        a_binding(name="binding", quotas=["quota"]),
    )


async def set_prices(api: Api, machines: Mapping[str, Mapping[str, str]]) -> None:
    profile = await api.request("GET", "cloudprofiles/aws")
    new = {**a_profile(machines=machines), "metadata": profile.body["metadata"]}
    answer = await api.update(new)
    assert answer.status == 200, answer


async def test_a_spoilt_account_is_mended_while_the_server_runs(tmp_path: Path, own_etcd_url: str) -> None:
    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url, arguments=OFTEN) as server:
        async with server.client() as session:
            api = Api(session)
            await have_quota(api)
            await api.have(a_shoot(name="one"))
            value = call_kv(own_etcd_url, "range", key=b64(QUOTA_KEY))["kvs"][0]["value"]
            await api.have(a_shoot(name="two"))
            assert metric(server, "quotaapi_ledger_drift_total") == 0
            call_kv(own_etcd_url, "put", key=b64(QUOTA_KEY), value=value)

            await until(lambda: metric(server, "quotaapi_ledger_repaired_total") >= 1)

            assert metric(server, "quotaapi_ledger_drift_total") == 1
            assert (await api.used("garden-trial", "quota"))["cpu"] == "4"
    assert_exact(own_etcd_url, "--from-revision", str(counters(own_etcd_url).revision))


@pytest.mark.slow
async def test_new_prices_are_charged_at_once_and_exactly_under_load(tmp_path: Path, own_etcd_url: str) -> None:
    dearer = {**MACHINES, "small": {"cpu": "3", "gpu": "1", "memory": "8Gi"}}
    with (
        ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one,
        ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two,
    ):
        async with one.client() as first, two.client() as second:
            apis = [Api(first), Api(second)]
            await have_quota(apis[0])
            await burst(apis, (a_shoot(name=f"old-{n}") for n in range(300)))

            answers, _ = await asyncio.gather(
                burst(apis, (a_shoot(name=f"new-{n}") for n in range(300)), clients=20), set_prices(apis[0], dearer)
            )

            assert len(split(answers)[0]) == 300
            async with asyncio.timeout(60):
                while (await apis[0].used("garden-trial", "quota"))["cpu"] != "1800":  # noqa: ASYNC110 -- a counter, no event
                    await asyncio.sleep(0.05)
            leaders = [metric(server, "quotaapi_leader") for server in (one, two)]
            assert sorted(leaders) == [0, 1]
            drift = [metric(server, "quotaapi_ledger_drift_total") for server in (one, two)]
            assert drift == [0, 0]
    assert_exact(own_etcd_url)


@pytest.mark.slow
async def test_new_prices_beyond_the_limit_are_charged_in_bounded_transactions_and_admit_nobody(
    tmp_path: Path, own_etcd_url: str
) -> None:
    """After a price increase, existing shoots are charged even beyond the limit, but new ones are refused.

    The verification distinguishes the two cases.
    """
    dearer = {**MACHINES, "small": {"cpu": "3", "gpu": "0", "memory": "8Gi"}}
    with (
        ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one,
        ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two,
    ):
        async with one.client() as first, two.client() as second:
            apis = [Api(first), Api(second)]
            await have_quota(apis[0], cpu="640")
            await burst(apis, (a_shoot(name=f"old-{n}") for n in range(300)))
            under_way = asyncio.Event()

            async def reprice() -> None:
                await under_way.wait()
                await set_prices(apis[0], dearer)

            answers, _ = await asyncio.gather(
                burst(
                    apis,
                    (a_shoot(name=f"new-{n}") for n in range(100)),
                    clients=10,
                    answered=lambda count: under_way.set() if count == 5 else None,
                ),
                reprice(),
            )
            made, refused, unknown = split(answers)
            assert refused
            assert not unknown
            total = 3 * (300 + len(made))
            async with asyncio.timeout(60):
                while (await apis[0].used("garden-trial", "quota"))["cpu"] != str(total):  # noqa: ASYNC110 -- a counter, no event
                    await asyncio.sleep(0.05)
            assert total > 640
            assert (await apis[1].create(a_shoot(name="never"))).status == 403
    assert_exact(own_etcd_url)
    assert 20 < await largest_transaction(own_etcd_url) <= 128


class Largest(Verifier):
    """Records the maximum number of changes in one revision."""

    largest = 0

    def wanted_history(self, changes: Sequence[Change]) -> set[str]:
        self.largest = max(self.largest, len(changes))
        return super().wanted_history(changes)


async def largest_transaction(etcd_url: str) -> int:
    """Changes of one revision, of all that etcd has."""
    verifier = Largest()
    async with open_backend([etcd_url]) as backend:
        await verify(backend, RevisionRange(), verifier, lambda _violation: None)
    return verifier.largest


@pytest.mark.slow
async def test_the_next_replica_leads_as_soon_as_the_leader_stops(tmp_path: Path, own_etcd_url: str) -> None:
    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one:
        await until(lambda: metric(one, "quotaapi_leader") >= 1)
        with ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two:
            assert metric(two, "quotaapi_leader") == 0

            assert one.stop() == 0

            # Before the lease, which is renewed after a third of its time, could have expired.
            await until(lambda: metric(two, "quotaapi_leader"), seconds=TTL_SECONDS * 2 / 3)


@pytest.mark.slow
async def test_a_leader_that_was_paused_beyond_its_lease_cannot_act(tmp_path: Path, own_etcd_url: str) -> None:
    """Expired shoots, wrong ledgers and price changes are left to the new leader."""
    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url, arguments=OFTEN) as one:
        await until(lambda: metric(one, "quotaapi_leader") >= 1)
        with ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url, arguments=OFTEN) as two:
            async with two.client() as session:
                api = Api(session)
                await have_quota(api)
                await api.have(a_shoot(name="one"))
                value = call_kv(own_etcd_url, "range", key=b64(QUOTA_KEY))["kvs"][0]["value"]
                os.kill(one.pid, signal.SIGSTOP)
                try:
                    await until(lambda: metric(two, "quotaapi_leader") >= 1)
                    await api.have(a_shoot(name="two"))
                    call_kv(own_etcd_url, "put", key=b64(QUOTA_KEY), value=value)
                    await until(lambda: metric(two, "quotaapi_ledger_repaired_total") >= 1)
                finally:
                    os.kill(one.pid, signal.SIGCONT)

                # By now it would have made its writes, if it could.
                await until(lambda: not metric(one, "quotaapi_leader"))
                assert metric(one, "quotaapi_ledger_repaired_total") == 0
                assert metric(two, "quotaapi_leader") == 1
    assert_exact(own_etcd_url, "--from-revision", str(counters(own_etcd_url).revision))
