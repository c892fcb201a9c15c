"""`quotaapi doctor` finds the problems of a fleet, on the hub and in a member."""

from dataclasses import replace

import pytest

from apis.garden.v1beta1.metering.meter_status import NO_HEARTBEAT
from apis.meta.values import Object
from quotaapi.cli.doctor.state import METER
from quotaapi.console.client.hub import HubInfo
from quotaapi.meter.cluster import hub
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION
from tests.helpers.objects.builders import a_metered_cluster, an_entry
from tests.helpers.objects.doctor_states import CRASHED, SOUND, WORKLOADS, pod, problems, run_doctor

MEMBER: Object = {
    "hub": HubInfo("https://hub.example.com", "east", "quotaapi"),
    "hub_faults": {},
    "api_service": None,
    "meters": [],
    "quotas": [],
    "workloads": {METER: WORKLOADS[METER]},
    "pods": [pod(METER)],
}
WITHOUT_METER: Object = {
    "workloads": {name: found for name, found in WORKLOADS.items() if name != METER},
    "webhook_configuration": None,
    "policy_bindings": {},
    "namespaces": {"quotaapi": {}},
}
WEST = a_metered_cluster("west", an_entry())
MISMATCH = {"type": "NamespacesMatch", "status": "False", "reason": "Mismatch", "message": "shop is missing"}
GAP = {"cluster": "west", "startTime": "2026-01-01T00:00:00Z"}
NAMED: Object = {
    "webhook_configuration": {
        **(SOUND.webhook_configuration or {}),
        "metadata": {"annotations": {CLUSTER_ANNOTATION: "west"}},
    }
}


@pytest.mark.parametrize(
    ("change", "reasons"),
    [
        (MEMBER, []),
        (MEMBER | {"probe_refusal": "a label is missing"}, ["ProbeRefused"]),
        (MEMBER | {"hub_faults": {hub.UNREACHABLE: ""}}, [hub.UNREACHABLE]),
        (
            MEMBER | {"hub_faults": {hub.CREDENTIAL_REFUSED: ""}, "pods": [pod(METER, 0, {})], "probe_error": "down"},
            [hub.CREDENTIAL_REFUSED],
        ),
        (MEMBER | {"hub_faults": {hub.NOT_READY: ""}, "probe_error": "timeout"}, ["WebhookUnreachable"]),
        (
            MEMBER | {"hub_faults": {hub.NAMESPACES_DIFFER: ""}, "probe_error": "timeout"},
            [hub.NAMESPACES_DIFFER, "WebhookUnreachable"],
        ),
        (MEMBER | {"hub_faults": None, "pods": [pod(METER, 0, CRASHED)]}, ["PodCrashing"]),
        (MEMBER | {"hub_faults": None, "workloads": {}}, ["MeterMissing"]),
        (MEMBER | {"policy_bindings": {}, "deactivated": []}, ["NoDeletionPolicy", "KueueIgnoresBudgets"]),
        (WITHOUT_METER | {"clusters": [WEST], "claims_by_cluster": {"west": 3}}, []),
        (WITHOUT_METER | {"clusters": []}, ["NoClusters"]),
        ({"clusters": [a_metered_cluster("west", an_entry(NO_HEARTBEAT))]}, ["ClusterSilent"]),
        ({"clusters": [a_metered_cluster("west", an_entry(NO_HEARTBEAT))], "gaps": [GAP]}, ["ClusterSilent"]),
        ({"clusters": [WEST], "gaps": [GAP, GAP | {"affectedNamespaces": ["shop"]}]}, ["OngoingGap"]),
        ({"clusters": [a_metered_cluster("west")]}, ["NoMeterReports"]),
        ({"clusters": [WEST | {"status": WEST["status"] | {"conditions": [MISMATCH]}}]}, ["Mismatch"]),
        ({"member_accounts": {"quotaapi-member-east": "east"}}, []),
        ({"member_accounts": {"quotaapi-member-late": "late"}}, ["AccountWithoutCluster"]),
        ({"claims_by_cluster": {"gone": 3}}, ["ClaimsWithoutCluster"]),
        (NAMED | {"claims_by_cluster": {"west": 3}}, [hub.NOT_JOINED]),
        (NAMED | {"clusters": [WEST | {"status": {"clusterUID": "other"}}]}, [hub.NOT_JOINED]),
    ],
)
def test_each_problem_of_a_fleet_is_found_on_its_side(change: Object, reasons: list[str]) -> None:
    assert [finding.reason for finding in problems(change)] == reasons


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"clusters": [WEST | {"status": WEST["status"] | {"conditions": [MISMATCH]}}]}, 1),
        ({"member_accounts": {"quotaapi-member-late": "late"}}, 1),
        ({"gaps": [GAP]}, 1),
        ({"gaps": [GAP | {"namespace": "garden-dev"}]}, 0),
    ],
)
def test_a_members_trouble_fails_the_command_but_a_shoots_does_not(change: Object, code: int) -> None:
    assert run_doctor(replace(SOUND, **change)) == code


@pytest.mark.parametrize("flags", [[], ["--context=hub"]])
def test_commands_for_another_context_come_with_a_reminder_to_switch(flags: list[str], capsys) -> None:
    run_doctor(replace(SOUND, member_accounts={"quotaapi-member-late": "late"}), *flags)

    assert ("kubectl config use-context" in capsys.readouterr().out) == bool(flags)


def test_a_member_can_neither_control_the_terminal_nor_suggest_a_command(capsys) -> None:
    condition = MISMATCH | {"message": "\x1b[2J\n         $ forged"}

    run_doctor(replace(SOUND, clusters=[WEST | {"status": WEST["status"] | {"conditions": [condition]}}]))

    assert "[U+001B][2J $ forged" in capsys.readouterr().out
