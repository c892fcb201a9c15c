"""Gatekeeper's webhook contract, with two sample policies of its library. Gatekeeper itself does not run here.

Sources:
* github.com/open-policy-agent/gatekeeper at dd8507eb97 (3.24): `deploy/gatekeeper.yaml` has what it registers,
  `pkg/webhook/policy.go` and `pkg/webhook/mutation.go` what it responds.
* github.com/open-policy-agent/gatekeeper-library at 5c441fb6: the samples `all-must-have-owner` and
  `all-must-have-certain-set-of-annotations` below `library/general`, and their messages.

Three things differ. The samples match Shoots instead of Namespaces and Services. URLs replace the Service. The timeouts
are 30 s instead of 1 s and 3 s, because `failurePolicy: Ignore` would admit everything on a busy machine.
"""

import re
from collections.abc import Iterator
from typing import Final

import pytest
import requests

from apis.meta.values import Object
from tests.helpers.clients.api import path_of
from tests.helpers.fakes.webhooks import Script, WebhookServer, allow, configuration, deny, rule
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess

DENIED: Final = 'admission webhook "validation.gatekeeper.sh" denied the request: '
NO_OWNER: Final = "[all-must-have-owner] All namespaces must have an `owner` label that points to your company username"
NO_ANNOTATIONS: Final = "[all-must-have-certain-set-of-annotations] you must provide annotation(s): "
IGNORE_LABEL: Final = "admission.gatekeeper.sh/ignore"

LABELS: Final = {"owner": "alice.agilebank.demo"}
ANNOTATIONS: Final = {"a8r.io/owner": "alice", "a8r.io/runbook": "https://example.com/runbook"}


def violations(request: Object) -> Iterator[str]:
    if (request["kind"]["group"], request["kind"]["kind"]) != ("garden.sapcloud.io", "Shoot"):
        return
    metadata = request["object"]["metadata"]
    if not re.fullmatch("[a-zA-Z]+.agilebank.demo", metadata.get("labels", {}).get("owner", "")):
        yield NO_OWNER
    if missing := [f'"{key}"' for key in ANNOTATIONS if key not in metadata.get("annotations", {})]:
        yield NO_ANNOTATIONS + "{" + ", ".join(missing) + "}"


def admit(request: Object) -> Object:
    """In the namespace `warned`, the constraints have `enforcementAction: warn`."""
    found = list(violations(request))
    if not found:
        return {"allowed": True, "status": {"metadata": {}, "code": 200}}
    if request["namespace"] == "warned":
        return {"allowed": True, "status": {"metadata": {}, "code": 299}, "warnings": found}
    status = {"metadata": {}, "code": 403, "reason": "Forbidden", "message": "\n".join(found)}
    return {"allowed": False, "status": status}


def registration(webhooks: WebhookServer) -> Iterator[Object]:
    own = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["gatekeeper-system"]}
    ignored = {"key": IGNORE_LABEL, "operator": "DoesNotExist"}

    def webhook(name: str, path: str, script: Script, group: str, *resources: str) -> Object:
        return {
            "name": f"{name}.gatekeeper.sh",
            "clientConfig": webhooks.client_config(path, script),
            "rules": [rule(*resources, operations=("CREATE", "UPDATE"), apiGroups=[group])],
            "namespaceSelector": {"matchExpressions": [ignored, own]},
            "admissionReviewVersions": ["v1", "v1beta1"],
            "failurePolicy": "Ignore",
            "matchPolicy": "Exact",
            "sideEffects": "None",
            "timeoutSeconds": 30,
        }

    unchanged = allow(status={"metadata": {}, "code": 200, "message": "Resource was not mutated"})
    yield configuration(
        "Mutating", "gatekeeper-mutating-webhook-configuration", webhook("mutation", "/v1/mutate", unchanged, "*", "*")
    )
    yield configuration(
        "Validating",
        "gatekeeper-validating-webhook-configuration",
        # It lists 14 more subresources of built-in kinds.
        webhook("validation", "/v1/admit", admit, "*", "*", "pods/exec", "services/status"),
        webhook("check-ignore-label", "/v1/admitlabel", deny("never called"), "", "namespaces")
        | {"failurePolicy": "Fail", "namespaceSelector": {"matchExpressions": [own]}},
    )


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    directory = tmp_path_factory.mktemp("gatekeeper")
    folder = AdmissionFolder(directory / "manifests")
    exempt = {"name": "exempt", "labels": {IGNORE_LABEL: "yes"}}
    with WebhookServer(directory) as webhooks:
        folder.write(*registration(webhooks), {"apiVersion": "v1", "kind": "Namespace", "metadata": exempt})
        with ServerProcess(directory / "data", arguments=folder.arguments) as running:
            for obj in (a_profile(), a_quota()):
                running.request("POST", path_of(obj), obj).raise_for_status()
            yield running


def create_shoot(server: ServerProcess, namespace: str, **metadata: Object) -> requests.Response:
    binding = a_binding(namespace=namespace, quotas=["quota"])
    shoot = a_shoot(namespace=namespace)
    shoot["metadata"] |= metadata
    server.request("POST", path_of(binding), binding).raise_for_status()
    return server.request("POST", path_of(shoot), shoot)


def test_a_shoot_is_denied_with_the_messages_of_both_policies_and_not_charged(server) -> None:
    quota = "namespaces/garden-trial/quotas/quota"
    before = server.request("GET", quota).json()["status"]["used"]

    response = create_shoot(server, "denied")

    assert (response.status_code, response.json()["reason"]) == (403, "Forbidden")
    assert response.json()["message"].splitlines() == [
        DENIED + NO_OWNER,
        NO_ANNOTATIONS + '{"a8r.io/owner", "a8r.io/runbook"}',
    ]
    assert server.request("GET", quota).json()["status"]["used"] == before


def test_a_compliant_shoot_is_admitted_and_has_to_stay_compliant(server) -> None:
    assert create_shoot(server, "good", labels=LABELS, annotations=ANNOTATIONS).status_code == 201

    response = server.request(
        "PATCH",
        "namespaces/good/shoots/shoot",
        {"metadata": {"labels": {"owner": "alice"}}},
        headers={"Content-Type": "application/merge-patch+json"},
    )

    assert (response.status_code, response.json()["message"]) == (403, DENIED + NO_OWNER)


def test_the_action_warn_admits_with_a_warning(server) -> None:
    response = create_shoot(server, "warned", annotations=ANNOTATIONS)

    assert (response.status_code, response.headers["Warning"]) == (201, f'299 - "{NO_OWNER}"')


@pytest.mark.parametrize("namespace", ["exempt", "gatekeeper-system"])
def test_exempt_namespaces_are_not_checked(server, namespace) -> None:
    assert create_shoot(server, namespace).status_code == 201
