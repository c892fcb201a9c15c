"""With two replicas, a real Prometheus and a real Alertmanager, a project on two accounts gets each message once."""

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.gardener.secretbindings import NOTIFY
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from tests.helpers.clients.api import Api
from tests.helpers.etcd.filling import expire_leases
from tests.helpers.monitoring.alertmanager import ALERTMANAGER, Inbox, alertmanager, all_rules, copied_route
from tests.helpers.monitoring.prometheus import BINARY, Prometheus
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

pytestmark = [
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.skipif(not (BINARY and ALERTMANAGER), reason="there is no prometheus or no alertmanager"),
]

START = datetime(2026, 3, 30, 18, tzinfo=UTC)
BLUE = "blue@example.com"
GREEN = "#quota-green"
COPIED = "copied@example.com"
RED = "Red@Example.com"
PREDICTION = "in namespace blue will be deleted at about"
PREDICTING = 'ALERTS{reason="BudgetRunningOut"}'
SPONSORS = {"aws": "aws@example.com", "gcp": "gcp@example.com"}
STRANGERS = ("eve@elsewhere.invalid", "blue@example.com.elsewhere.invalid", f"eve@elsewhere.invalid,{BLUE}", "#general")


@dataclass
class Program:
    """Two accounts, whose machines cost 1 an hour. The servers' clock stands still, 30 hours before a month ends."""

    api: Api
    clock: SetClock
    servers: list[ServerProcess]
    prometheus: Prometheus
    inbox: Inbox

    async def add_project(self, namespace: str, address: str | None, share: str = "") -> None:
        for account in SPONSORS:
            quotas = [f"{account}-total", share or f"{account}-share"]
            binding = a_binding(name=account, namespace=namespace, quotas=quotas, secret=account)
            binding["metadata"]["annotations"] = {NOTIFY: address} if address else {}
            await self.api.have(binding)

    async def add_cluster(self, namespace: str, account: str, hours: int, name: str = "") -> str:
        """Creates a cluster that expires after some hours. Returns the words that announce it."""
        end = self.clock.now + timedelta(hours=hours)
        shoot = a_shoot(name or f"{account}-{hours}", namespace=namespace, binding=account)
        shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(end)}
        await self.api.have(shoot)
        return f"namespace {namespace} will be deleted at {end:%F %T}"

    async def change(self, quota: str, **spec: object) -> None:
        answer = await self.api.patch("Quota", "garden-trial", quota, {"spec": spec})
        assert answer.status == 200, answer

    async def set_budget(self, quota: str, cost: int) -> None:
        await self.change(quota, budget={"metrics": {"cost": str(cost)}, "period": "Once", "whenSpent": "Expire"})

    async def restart_both_servers(self, etcd_url: str) -> None:
        for server in self.servers:
            server.kill9()
        await self.prometheus.until("absent(quotaapi_ready)")
        await expire_leases(etcd_url)
        await asyncio.gather(*(asyncio.to_thread(server.start) for server in self.servers))
        await self.prometheus.until("sum(quotaapi_shoot_expirations_complete) == 2")

    def count(self, recipient: str, words: str) -> int:
        return self.inbox.texts.get(recipient, "").count(words)

    def deletions(self, recipient: str) -> list[tuple[str, ...]]:
        """Returns the cluster, the namespace, "about" for a prediction, and the minute of each announced deletion."""
        pattern = r"(?:he cluster (\S+)|A cluster|clusters) in namespace (\S+) will be deleted at (about)? ?(.{16})"
        return sorted(re.findall(pattern, self.inbox.texts.get(recipient, "")))

    async def settle(self) -> None:
        """Waits for a new message, so that all earlier alerts have had as much time to arrive."""
        name = f"marker-{len(self.inbox.texts)}"
        await self.add_project(name, f"{name}@example.com")
        await self.inbox.receives(f"{name}@example.com", await self.add_cluster(name, "gcp", 1))


def quotas_of_account(account: str) -> list[Object]:
    total = a_quota(name=f"{account}-total", metrics={"shoots": "100"})
    total["spec"]["notify"] = SPONSORS[account]
    return [total, a_quota(name=f"{account}-share", scope="project", metrics={"shoots": "20"})]


def steady_rules(start: datetime) -> list[Object]:
    """Returns rules under which a stall that fails both scrapes repeats no message. Those for clusters need no help.

    Their time begins at `start`.
    """
    groups = all_rules()
    offset = round((start - datetime.now(UTC)).total_seconds())
    for rule in (rule for group in groups for rule in group["rules"]):
        rule["expr"] = rule["expr"].replace("time()", f"(time() + {offset})")
        if rule.get("alert") in ("QuotaExhausted", "QuotaRequestDecided"):
            rule["keep_firing_for"] = "1h"
    return groups


@pytest.fixture
async def program(tmp_path: Path, own_etcd_url: str) -> AsyncIterator[Program]:
    clock = SetClock(tmp_path / "clock", START, surveys_often=True)
    inbox = Inbox()
    async with AsyncExitStack() as ending:
        servers = [
            ending.enter_context(clock.server(tmp_path / f"server-{number}", own_etcd_url, ahead_seconds=number))
            for number in range(2)
        ]
        api = Api(await ending.enter_async_context(servers[0].client()))
        await api.have(a_priced_profile(small="1", gp2="0"), *quotas_of_account("aws"), *quotas_of_account("gcp"))
        port = await ending.enter_async_context(alertmanager(tmp_path, inbox, copied_route("routed", COPIED)))
        prometheus = Prometheus(
            tmp_path / "prometheus", servers, rules=steady_rules(START), alertmanager=port, resend_delay="30s"
        )
        yield Program(api, clock, servers, ending.enter_context(prometheus), inbox)


async def test_a_project_hears_once_of_each_cluster_and_request_and_of_nothing_else(program: Program) -> None:
    inbox = program.inbox
    others = {"green": GREEN} | {f"hostile-{number}": address for number, address in enumerate(STRANGERS)}
    for namespace, address in {"blue": BLUE, **others}.items():
        await program.add_project(namespace, address)
    for namespace in others:
        await program.add_cluster(namespace, "aws", 30)
    await program.add_cluster("blue", "gcp", 80)

    # Each later cluster is announced while the earlier ones still exist, in whichever order they come.
    announced = []
    for account, hours in (("aws", 12), ("aws", 60), ("aws", 40), ("gcp", 50)):
        announced.append(await program.add_cluster("blue", account, hours))
        await inbox.receives(BLUE, announced[-1])
    await program.change("aws-total", metrics={"shoots": "8"})
    await inbox.receives(SPONSORS["aws"], "aws-total: the limit")
    await program.change("gcp-share", metrics={"shoots": "2"})
    await program.prometheus.until('ALERTS{alertname="QuotaExhausted", quota="gcp-share"}')
    await program.api.have(a_request(namespace="blue", quota="aws-share", metrics={"shoots": "2"}))
    await program.api.request("PUT", "namespaces/blue/quotarequests/request/approval", {"decision": "Deny"})
    await inbox.receives(BLUE, "was denied")
    await inbox.receives(GREEN, "namespace green will be deleted")

    expected = [*announced, "was denied"]
    assert [program.count(BLUE, words) for words in expected] == [1] * len(expected)
    assert [len(message.splitlines()) for message in inbox.messages[BLUE]] == [1] * len(expected)
    assert "A cluster in blue will be deleted" in inbox.subjects[BLUE]
    assert len(inbox.messages[GREEN]) == 1
    assert inbox.texts.keys() <= {BLUE, GREEN, *SPONSORS.values(), "operators"}


async def test_a_prediction_is_announced_once_although_it_moves_and_a_raised_budget_ends_it(program: Program) -> None:
    inbox = program.inbox
    await program.set_budget("aws-share", 40)
    for namespace, address in (("blue", BLUE), ("routed", None), ("hostile", STRANGERS[0])):
        await program.add_project(namespace, address)
        await program.api.have(a_shoot("endless", namespace=namespace, binding="aws"))
    await inbox.receives(BLUE, f"{PREDICTION} {program.clock.now + timedelta(hours=40 + 24):%F %T}")
    await inbox.receives(SPONSORS["aws"], PREDICTION)
    await inbox.receives(COPIED, "clusters in namespace routed will be deleted at about")

    for machines in range(2, 7):
        await program.api.have(a_shoot(f"more-{machines}", namespace="blue", binding="aws"))
        end = program.clock.now + timedelta(hours=40 / machines + 24, minutes=1)
        soon = f'quota:quotaapi_shoot_deletion:announced{{shoot="endless", recipient="{BLUE}"}}'
        await program.prometheus.until(f"{soon} < {end.timestamp()}")
    await program.settle()
    heard = program.deletions(BLUE)
    # Each new cluster has a message, which repeats the other predictions of its binding.
    assert {cluster for cluster, *_ in heard} == {"endless", *(f"more-{number}" for number in range(2, 7))}
    assert program.count(SPONSORS["aws"], PREDICTION) == 1

    await program.set_budget("aws-share", 30)
    await program.prometheus.until(f"{soon} < {(end - timedelta(hours=1)).timestamp()}")
    await program.settle()
    assert program.deletions(BLUE) == heard

    await program.set_budget("aws-share", 10_000)
    await program.prometheus.until(f"absent({PREDICTING})")

    assert program.deletions(BLUE) == heard
    assert set(re.findall(r"namespace (\w+)", inbox.texts[BLUE])) == {"blue"}
    assert {name for name in inbox.texts if "marker" not in name} <= {BLUE, COPIED, *SPONSORS.values(), "operators"}


async def test_two_budgets_are_announced_once_across_a_restart_and_a_spent_one_gives_the_final_date(
    program: Program, own_etcd_url: str
) -> None:
    inbox = program.inbox
    start = program.clock.now
    await program.add_project("blue", BLUE)
    announced = await program.add_cluster("blue", "aws", 5)
    for account, quota, cost in (("aws", "aws-share", 45), ("gcp", "gcp-total", 2)):
        await program.set_budget(quota, cost)
        await program.api.have(a_shoot(account, namespace="blue", binding=account))
    await until(lambda: program.count(BLUE, PREDICTION) == 2 and program.count(BLUE, announced) == 1, seconds=120)

    await program.restart_both_servers(own_etcd_url)
    program.clock.set(start + timedelta(hours=2))

    await program.prometheus.until(f'count({PREDICTING} and ALERTS{{recipient="{BLUE}"}}) == 1')
    await inbox.receives(SPONSORS["gcp"], "is spent")
    await until(lambda: program.count(BLUE, "The cluster") >= 2, seconds=120)
    assert [program.count(BLUE, words) for words in (PREDICTION, announced, "The cluster")] == [2, 1, 2]
    assert "total" not in inbox.texts[BLUE]


def minute(hours: int) -> str:
    return f"{START + timedelta(hours=hours):%F %R}"


async def test_each_address_hears_once_of_each_date_across_a_months_end_and_a_restart(
    program: Program, own_etcd_url: str
) -> None:
    sponsor = SPONSORS["aws"]
    share = a_quota(name="both", scope="project", metrics={"shoots": "20"})
    share["spec"] |= {"contact": sponsor, "budget": {"metrics": {"cost": "20"}, "whenSpent": "Expire"}}
    await program.api.have(share)
    await program.add_project("blue", BLUE, "both")
    await program.add_project("green", GREEN, "both")
    # March's budget is spent too late to delete them. April's is spent after 40 hours.
    await program.api.have(a_shoot("endless", namespace="blue", binding="gcp"))
    await program.add_cluster("blue", "aws", 70, "dated")
    await program.add_cluster("green", "aws", 50, "secret")
    await until(lambda: len(program.deletions(sponsor)) >= 3, seconds=120)

    for hours in (12, 31):
        program.clock.set(START + timedelta(hours=hours))
        await program.restart_both_servers(own_etcd_url)
    program.clock.set(START + timedelta(hours=40))
    await until(lambda: program.count(BLUE, "The cluster") >= 2, seconds=120)
    await program.settle()

    for name in ("endless", "dated"):
        shoot = (await program.api.get("Shoot", "blue", name)).body
        assert shoot["metadata"]["annotations"][EXPIRATION].replace("T", " ").startswith(minute(64))
    final, predicted = ("blue", "", minute(64)), ("blue", "about", minute(64))
    assert program.deletions(BLUE) == [(name, *date) for name in ("dated", "endless") for date in (final, predicted)]
    assert program.deletions(GREEN) == [("secret", "green", "", minute(50))]
    assert program.deletions(sponsor) == [
        ("", *final),
        ("", *predicted),
        ("", *predicted),
        ("", "green", "", minute(50)),
    ]
    assert [date for date in program.deletions(SPONSORS["gcp"]) if "blue" in date] == [("", *final), ("", *predicted)]


async def test_no_message_gives_a_date_after_the_predicted_one(program: Program) -> None:
    await program.set_budget("aws-share", 20)
    await program.add_project("blue", BLUE)

    await program.add_cluster("blue", "aws", 60)

    await program.inbox.receives(BLUE, f"{PREDICTION} {minute(44)}")
    await program.settle()
    assert not any(minute(60) in text for text in program.inbox.texts.values())


async def test_the_project_is_told_the_name_and_the_contact_of_both_quotas_is_told_once(program: Program) -> None:
    await program.change("aws-share", contact=SPONSORS["aws"])
    await program.add_project("blue", BLUE)

    await program.inbox.receives(BLUE, await program.add_cluster("blue", "aws", 10, "dev"))

    await program.settle()
    told = program.deletions(BLUE), program.deletions(SPONSORS["aws"])
    assert told == ([("dev", "blue", "", minute(10))], [("", "blue", "", minute(10))])


async def test_letter_case_does_not_matter_in_an_address(program: Program) -> None:
    await program.add_project("red", RED)

    announced = await program.add_cluster("red", "aws", 10)

    await program.settle()
    assert announced in program.inbox.texts.get(RED, "")


async def test_a_project_only_hears_of_a_budget_while_it_spends_it(program: Program) -> None:
    await program.change("aws-share", budget={"metrics": {"cost": "8"}, "period": "Once"})
    for namespace in ("blue", "green"):
        await program.add_project(namespace, None)
        await program.api.have(a_shoot(namespace=namespace, binding="aws"))
    program.clock.set(START + timedelta(hours=10))
    await program.api.delete("Shoot", "blue", "shoot")
    await program.prometheus.until('count(quotaapi_quota_budget_rate{workload_namespace="blue"} == 0) == 2')

    for namespace, address in (("blue", BLUE), ("green", GREEN)):
        await program.api.patch(
            "CrossSecretBinding", namespace, "aws", {"metadata": {"annotations": {NOTIFY: address}}}
        )

    await program.inbox.receives(GREEN, "budget is spent")
    await program.prometheus.until('ALERTS{alertname="QuotaBudgetSpent", workload_namespace="blue", recipient=""}')
    await program.settle()
    assert BLUE not in program.inbox.texts
