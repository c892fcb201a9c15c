"""`--admission-manifests-dir` of a whole server."""

import pytest

from tests.admission_configurations import a_policy, a_policy_binding
from tests.harness.admission_folder import AdmissionFolder, wait_for_metric
from tests.harness.server import ServerProcess

VALID = "quotaapi_admission_manifests_last_reload_successful"


@pytest.mark.parametrize("workers", ["1", pytest.param("2", marks=pytest.mark.slow)])
def test_a_server_does_not_start_without_its_folder(tmp_path, workers) -> None:
    arguments = ["--admission-manifests-dir", str(tmp_path / "absent"), "--workers", workers]
    refusal = r"cannot serve: --admission-manifests-dir \S+/absent: .*No such file"

    with (
        pytest.raises(AssertionError, match=refusal),
        ServerProcess(tmp_path / "data", arguments=arguments),
    ):
        pass


def test_all_workers_follow_the_folder(tmp_path) -> None:
    folder = AdmissionFolder(tmp_path / "admission")
    with ServerProcess(tmp_path / "data", arguments=[*folder.arguments, "--workers=2"]) as server:
        folder.load(server, a_policy(), a_policy_binding(), workers=2)

        folder.write(a_policy(), a_policy_binding("polcy"))
        wait_for_metric(server, VALID, 0)
        assert 'there is no policy "polcy"' in server.log()

        folder.load(server, workers=2)
        wait_for_metric(server, VALID, 1)
