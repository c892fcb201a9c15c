"""Each exchange has the outcome that kube-apiserver had, or differs only as `differences.py` says."""

from typing import Final

import pytest

from apis.meta.values import Object
from tests.conformance.admission.differences import DEVIATIONS, WORDING
from tests.conformance.admission.exchange import create
from tests.conformance.admission.outcomes import comparable, differing, read_recording
from tests.conformance.admission.playback import (
    EXCHANGES,
    NAMESPACES,
    Playback,
    server_arguments,
    with_audit_annotations,
)
from tests.conformance.admission.policy_exchanges import PARAMS
from tests.helpers.fakes.webhooks import WebhookServer
from tests.helpers.objects.builders import a_binding, a_profile, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess

RECORDED: Final = read_recording()
SAME: Final = [name for name in RECORDED if name not in WORDING and name not in DEVIATIONS]

WITH_OLD_SIDE_EFFECTS: Final = """
from admission.policy.registration import configuration_schemas as schemas
from quotaapi.__main__ import main

for kind in schemas.MUTATING_WEBHOOKS, schemas.VALIDATING_WEBHOOKS:
    fields = {"sideEffects": schemas.String(), "reinvocationPolicy": schemas.String()}
    schemas.SCHEMAS[kind] = schemas.Schema(schemas._webhooks(**fields))
raise SystemExit(main())
"""
"""The server, but its folder accepts the `sideEffects` that only a cluster can have: see `unchecked`."""


def create_references(playback: Playback) -> None:
    """Shoots need them here. So every exchange also passes quota admission."""
    quota = a_quota(metrics={"cpu": "10000"})
    playback.write("", create(a_profile(), "/cloudprofiles")).raise_for_status()
    playback.write(quota["metadata"]["namespace"], create(quota, "quotas")).raise_for_status()
    for name in (namespace["metadata"]["name"] for namespace in NAMESPACES):
        binding = a_binding(namespace=name, quotas=["quota"])
        playback.write(name, create(binding, "crosssecretbindings")).raise_for_status()


@pytest.fixture(scope="module")
def replayed(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Object]:
    directory = tmp_path_factory.mktemp("admission")
    folder = AdmissionFolder(directory / "manifests")
    arguments = [*folder.arguments, *server_arguments(directory)]
    with (
        WebhookServer(directory) as webhooks,
        ServerProcess(directory / "data", arguments=arguments, program=("-c", WITH_OLD_SIDE_EFFECTS)) as server,
        Playback(server.url, server.data_dir / "ca.crt", webhooks) as playback,
    ):
        create_references(playback)
        playback.create_existing()
        folder.write(*NAMESPACES, *PARAMS, *(obj for _, obj in playback.configurations()))
        outcomes = playback.outcomes()
    complete = with_audit_annotations(outcomes, directory)
    return {name: comparable(name, outcome) for name, outcome in complete.items()}


def test_every_exchange_is_recorded() -> None:
    assert list(RECORDED) == [exchange.name for exchange in EXCHANGES]


@pytest.mark.parametrize("name", SAME)
def test_same(replayed, name) -> None:
    assert list(differing(RECORDED[name], replayed[name])) == []


@pytest.mark.parametrize("name", WORDING)
def test_wording_only(replayed, name) -> None:
    differences = list(differing(RECORDED[name], replayed[name]))

    assert differences
    for path, theirs, ours in differences:
        assert path.endswith("/message") or path.startswith("/warnings/")
        assert WORDING[name] in theirs
        assert WORDING[name] in ours


@pytest.mark.parametrize("name", DEVIATIONS)
def test_deviation(replayed, name) -> None:
    paths = [path for path, _, _ in differing(RECORDED[name], replayed[name])]

    assert paths
    assert [path for path in paths if not path.startswith(DEVIATIONS[name].paths)] == []
    assert replayed[name]["code"] == DEVIATIONS[name].code
