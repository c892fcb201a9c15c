"""`--admission-manifests-dir` of a whole server."""

import pytest

from tests.helpers.clients.api import path_of
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_profile, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder, wait_for_metric
from tests.helpers.server.process import ServerProcess

PROFILES = 'apiserver_resource_objects{group="garden.sapcloud.io",resource="cloudprofiles"}'
VALID = "quotaapi_admission_manifests_last_reload_successful"


def test_a_server_does_not_start_without_its_folder(tmp_path) -> None:
    arguments = ["--admission-manifests-dir", str(tmp_path / "absent")]
    refusal = r"cannot serve: --admission-manifests-dir \S+/absent: .*No such file"

    with pytest.raises(AssertionError, match=refusal), ServerProcess(tmp_path / "data", arguments=arguments):
        pass


@pytest.mark.slow
def test_a_server_follows_the_folder(tmp_path) -> None:
    folder = AdmissionFolder(tmp_path / "admission")
    with ServerProcess(tmp_path / "data", arguments=folder.arguments) as server:
        folder.load(server, a_policy(), a_policy_binding())

        folder.write(a_policy(), a_policy_binding("polcy"))
        wait_for_metric(server, VALID, 0)
        assert 'there is no policy "polcy"' in server.log()

        folder.load(server)
        wait_for_metric(server, VALID, 1)


def test_stored_objects_are_params(tmp_path) -> None:
    folder = AdmissionFolder(tmp_path / "admission")
    profile = a_profile()
    quota = a_quota()
    folder.write(
        a_policy(
            paramKind={"apiVersion": profile["apiVersion"], "kind": "CloudProfile"},
            matchConstraints={"resourceRules": [a_rule(resources=["quotas"])]},
            validations=[{"expression": "false", "messageExpression": "string(params.metadata.name)"}],
        ),
        a_policy_binding(paramRef={"selector": {}, "parameterNotFoundAction": "Allow"}),
    )
    with ServerProcess(tmp_path / "data", arguments=folder.arguments) as server:
        before = server.request("POST", f"{path_of(quota)}?dryRun=All", quota)
        server.request("POST", path_of(profile), profile)
        wait_for_metric(server, PROFILES, 1)
        after = server.request("POST", path_of(quota), quota)

    assert before.status_code == 201
    assert after.json()["message"].endswith("denied request: aws")
