"""The audit log of a real server: what it answers, and that no request depends on it."""

import asyncio
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from apis.meta.encoding.codec import decode_json
from tests.helpers.clients.api import Api, Object
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_request, a_shoot
from tests.helpers.server.process import GROUP_PATH, ServerProcess

GUIDE = "docs/reference/audit.md"
PREFIX = "quota.garden.sapcloud.io/"


def audited(directory: Path, *arguments: str, path: str = "audit.log") -> ServerProcess:
    """A server with the policy of the guide. `path`: of the log, in `directory`."""
    policy = directory / "policy.yaml"
    policy.write_text(example(GUIDE, "audit-policy"))
    log = ("--audit-policy-file", str(policy), "--audit-log-path", str(directory / path))
    return ServerProcess(directory / "data", arguments=[*log, *arguments])


def events(path: Path) -> list[Object]:
    return [decode_json(line).value for line in path.read_bytes().splitlines()]


def noted(event: Object) -> dict[str, str]:
    """What admission noted."""
    return {key.removeprefix(PREFIX): value for key, value in event["annotations"].items() if key.startswith(PREFIX)}


async def raise_limits(api: Api) -> None:
    """A second Shoot is admitted once an administrator has raised one quota and granted more of another."""
    share = a_quota(name="share", scope="project", metrics={"cpu": "2"})
    total = a_quota(name="total", metrics={"cpu": "2"})
    await api.have(a_profile(), share, total, a_binding(quotas=["share", "total"]))
    await api.have(a_shoot(name="one"))
    assert (await api.create(a_shoot(name="two"))).status == 403
    raised = {"spec": {"metrics": {"cpu": "10"}}}
    assert (await api.patch("Quota", "garden-trial", "total", raised)).status == 200
    await api.have(a_request(name="more", quota="share", metrics={"cpu": "2"}))
    approval = "namespaces/garden-dev/quotarequests/more/approval"
    assert (await api.request("PATCH", approval, {"decision": "Grant"})).status == 200
    assert (await api.create(a_shoot(name="two"), dry_run=True)).status == 201
    await api.have(a_shoot(name="two"))
    labelled = {"metadata": {"labels": {"costs": "nothing"}}}
    assert (await api.patch("Shoot", "garden-dev", "two", labelled)).status == 200
    assert (await api.request("DELETE", "namespaces/garden-dev/shoots")).status == 200


def jq(directory: Path, command: str) -> list[list[str]]:
    done = subprocess.run(command, shell=True, cwd=directory, capture_output=True, text=True, timeout=30, check=True)
    return [line.split("\t")[1:] for line in done.stdout.splitlines()]


async def test_who_raised_a_limit_when_and_what_it_admitted(tmp_path) -> None:
    with audited(tmp_path) as server:
        async with server.client() as session:
            await raise_limits(Api(session))

    shoots = [
        (event["verb"], event["responseStatus"]["code"], noted(event))
        for event in events(tmp_path / "audit.log")
        if event["objectRef"]["resource"] == "shoots"
    ]
    charge = "cpu=2,loadbalancer=1,machines=1,memory=8Gi,shoots=1,storage.standard=10Gi"
    returned = "cpu=-4,loadbalancer=-2,machines=-2,memory=-16Gi,shoots=-2,storage.standard=-20Gi"
    quotas = "garden-trial/share,garden-trial/total"
    assert shoots == [
        ("create", 201, {"quotas": quotas, "charge": charge}),
        ("create", 403, {"exceeded": "garden-trial/share[cpu],garden-trial/total[cpu]"}),
        ("create", 201, {}),
        ("create", 201, {"quotas": quotas, "charge": charge, "grants": "garden-dev/more"}),
        ("patch", 200, {}),
        ("deletecollection", 200, {"quotas": quotas, "charge": returned}),
    ]

    if shutil.which("jq") is None:
        pytest.skip("jq is not installed")
    changes = example(GUIDE, "changed-limits")
    charges = example(GUIDE, "charges-since")
    assert jq(tmp_path, changes) == [
        ["admin", "garden-trial", "share", "cpu=none->2"],
        ["admin", "garden-trial", "total", "cpu=none->2"],
        ["admin", "garden-trial", "total", "cpu=2->10"],
        ["admin", "garden-dev", "more", "cpu=2"],
    ]
    assert jq(tmp_path, charges) == [
        ["admin", "garden-dev", "one", charge],
        ["admin", "garden-dev", "two", charge],
        ["admin", "garden-dev", "", returned],
    ]


async def test_the_writes_of_a_claim_name_its_quotas_and_its_charge(tmp_path) -> None:
    seats = "example.com/seats"
    claim = ("QuotaClaim", "garden-dev")
    team = a_quota(name="team", scope="shared", metrics={seats: "3"}, selects={})
    with audited(tmp_path) as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(team, a_quota(), a_binding(quotas=["quota"]))
            await api.have(a_claim(metrics={seats: "2"}))
            await api.create(a_claim("second", {seats: "2"}, binding=None))
            await api.patch(*claim, "claim/status", {"status": {"observed": {seats: "5"}}})
            await api.patch(*claim, "claim", {"spec": {"expirationTime": "2999-01-01T00:00:00Z"}})
            path = f"{GROUP_PATH}/namespaces/garden-dev/quotaclaims/claim"
            await api.request("POST", "quotaclaims/-/batch", [{"method": "DELETE", "path": path}])

    claims = [
        (event["verb"], event["responseStatus"]["code"], noted(event))
        for event in events(tmp_path / "audit.log")
        if event["objectRef"]["resource"] == "quotaclaims"
    ]
    quotas = "garden-trial/quota,garden-trial/team"
    assert claims == [
        ("create", 201, {"quotas": quotas, "charge": f"{seats}=2,quotaclaims=1"}),
        ("create", 403, {"exceeded": f"garden-trial/team[{seats}]"}),
        ("patch", 200, {"quotas": quotas, "charge": f"{seats}=3"}),
        ("patch", 200, {}),
        ("delete", 200, {"quotas": quotas, "charge": f"{seats}=-5,quotaclaims=-1"}),
        ("create", 200, {}),  # the batch of that delete
    ]


@pytest.mark.parametrize("padding", [0, 200_000])
def test_the_event_of_a_create_has_the_generated_name(tmp_path, padding) -> None:
    quota = a_quota()
    quota["metadata"] = {"generateName": "quota-", "annotations": {"text": "x" * padding}}
    with audited(tmp_path) as server:
        created = server.request("POST", "namespaces/garden-trial/quotas", quota).json()

    (event,) = events(tmp_path / "audit.log")
    assert event["objectRef"]["name"] == created["metadata"]["name"]


async def test_requests_go_on_when_the_disk_is_full(tmp_path) -> None:
    with audited(tmp_path, path="/dev/full") as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(a_profile(), *(a_quota(name=f"quota-{n}") for n in range(20)))
            while True:  # until the log has given up the events
                async with session.get("/metrics") as response:
                    lost = re.search(
                        r'^apiserver_audit_error_total{plugin="log"} (.+)$', await response.text(), re.MULTILINE
                    )
                if lost is not None and float(lost[1]) == 21:
                    break
                await asyncio.sleep(0.01)  # another process is at work
        log = server.log()

    assert "No space left on device" in log


async def test_a_long_response_is_recorded_as_it_was_sent(tmp_path) -> None:
    quotas = [a_quota(name=f"quota-{n}") for n in range(4)]
    for quota in quotas:
        quota["metadata"]["annotations"] = {"text": "x" * 60_000}
    server = audited(tmp_path)
    (tmp_path / "policy.yaml").write_text(
        "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse, verbs: [list]}]}"
    )
    with server:
        async with server.client() as session:
            await Api(session).have(*quotas)
            found = await Api(session).request("GET", "quotas")

    *_, event = events(tmp_path / "audit.log")
    assert len(found.body["items"]) == 4
    assert event["responseObject"] == found.body


@pytest.mark.parametrize(
    ("policy", "path", "why"),
    [
        ("kind: Policy", "audit.log", "must be a Policy of apiVersion audit.k8s.io/v1"),
        ("", "no-such-directory/audit.log", "No such file or directory"),
    ],
)
def test_a_wrong_policy_or_path_ends_the_start_with_the_reason(tmp_path, policy, path, why) -> None:
    server = audited(tmp_path, path=path)
    if policy:
        (tmp_path / "policy.yaml").write_text(policy)

    with pytest.raises(AssertionError, match="is not ready"):
        server.start()

    assert f"cannot serve: {'--audit-policy-file ' if policy else ''}" in server.log()
    assert why in server.log()
