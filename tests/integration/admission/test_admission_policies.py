"""ValidatingAdmissionPolicies in a whole server."""

from collections.abc import Iterator

import pytest
import requests
import yaml

from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.admission_folder import AdmissionFolder, wait_for_metric
from tests.helpers.server.process import ROOT, ServerProcess

EXAMPLES = ROOT / "hack" / "examples"
API = "/apis/garden.sapcloud.io/v1beta1"


@pytest.fixture(scope="module")
def folder(tmp_path_factory) -> AdmissionFolder:
    return AdmissionFolder(tmp_path_factory.mktemp("admission"))


@pytest.fixture(scope="module")
def server(tmp_path_factory, folder) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("server") / "data", arguments=folder.arguments) as process:
        yield process


def create(server: ServerProcess, obj) -> requests.Response:
    namespace = obj["metadata"].get("namespace")
    scope = f"{API}/namespaces/{namespace}" if namespace else API
    return server.request("POST", f"{scope}/{obj['kind'].lower()}s", body=obj)


def test_the_documented_example_follows_its_parameter(server, folder) -> None:
    *others, shoot = (yaml.safe_load(path.read_text()) for path in sorted(EXAMPLES.glob("[1-5]-*")))
    *policy, params = yaml.safe_load_all((EXAMPLES / "admission" / "pool-size.yaml").read_text())
    folder.load(server, *policy, params)
    for obj in others:
        assert create(server, obj).status_code == 201

    refused = create(server, shoot)

    assert refused.status_code == 403
    assert refused.json()["message"] in (ROOT / "docs/reference/admission.md").read_text()
    labels = 'enforcement_action="deny",error_type="invalid_error",policy="pool-size",policy_binding="pool-size"'
    wait_for_metric(server, f"apiserver_validating_admission_policy_check_total{{{labels}}}", 1)

    folder.load(server, *policy, params | {"data": {"machines": "4"}})
    assert create(server, shoot).status_code == 201


def test_a_warning_may_quote_an_expression_of_several_lines(server, folder) -> None:
    quotas = {"resourceRules": [a_rule(resources=["quotas"])]}
    policy = a_policy(expression="true &&\r\nobject.nothing", matchConstraints=quotas)
    folder.load(server, policy, a_policy_binding(validationActions=["Warn"]))

    created = create(server, a_quota())

    assert created.status_code == 201
    assert "no such key: nothing" in created.headers["Warning"]


def test_a_deleted_param_holds_a_finalizer_until_the_binding_allows_that(
    server: ServerProcess, folder: AdmissionFolder
) -> None:
    policy = a_policy(
        expression="true",
        matchConstraints={"resourceRules": [a_rule(operations=["UPDATE"], resources=["quotas"])]},
        matchConditions=[{"name": "live", "expression": "!has(object.metadata.deletionTimestamp)"}],
        paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
    )
    denying, allowing = (
        a_policy_binding(paramRef={"name": "deleted", "parameterNotFoundAction": action})
        for action in ("Deny", "Allow")
    )
    quota = a_quota(name="held")
    path = "namespaces/garden-trial/quotas/held"
    quota["metadata"]["finalizers"] = ["example.com/hold"]
    folder.load(server, policy, denying)
    assert create(server, quota).status_code == 201
    assert server.request("DELETE", path).ok

    def release() -> requests.Response:
        headers = {"Content-Type": "application/merge-patch+json"}
        return server.request("PATCH", path, {"metadata": {"finalizers": None}}, headers=headers)

    assert "no params found" in release().json()["message"]
    folder.load(server, policy, allowing)
    assert release().ok
    assert server.request("GET", path).status_code == 404
