"""What kubectl tells someone who writes a first quota for Shoots."""

import pytest

from quotaapi.cli.kubectl_quota import main
from tests.helpers.clients.kubectl import rows
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding

pytestmark = [pytest.mark.integration, pytest.mark.kubectl, pytest.mark.slow]


@pytest.mark.parametrize("verb", [("create",), ("apply", "--server-side")], ids=" ".join)
@pytest.mark.parametrize(
    ("spec", "advice"),
    [
        ({"scope": "secret", "metrics": {"memory": "400GB"}}, ["400Gi", "400G"]),
        ({"metrics": {}}, ["spec.scope", "project", "secret", "shared"]),
        ({"scope": "secret", "metrics": {"shoots.machinetypes": "m5.large"}}, ["spec.machineTypes"]),
        ({"scope": "secret", "metrics": {}, "machinetypes": ["m5.large"]}, ["machineTypes"]),
    ],
)
def test_a_mistake_is_answered_with_what_to_write(kubectl, team, verb, spec, advice) -> None:
    if kubectl.minor < 25:
        pytest.skip("this kubectl validates objects itself")

    said = kubectl.error(*verb, "-f", "-", objects=[team | {"spec": spec}])

    assert mentions(said, *advice), said


@pytest.mark.parametrize("spec", [{"metrics": {"shoots.machinetypes": ["a"]}}, {"shoots.machinetypes": ["a"]}])
def test_a_misplaced_list_of_machine_types_is_answered_with_its_field(kubectl, team, spec) -> None:
    if kubectl.minor < 25:
        pytest.skip("this kubectl validates objects itself")

    assert "machineTypes" in kubectl.error("create", "-f", "-", objects=[team | {"spec": team["spec"] | spec}])


def test_a_quota_is_shown_as_enforced_while_it_is_bound_even_if_it_is_terminating(
    kubectl, team, namespace, capsys
) -> None:
    def shown_by_plugin() -> str:
        assert main([f"--kubeconfig={kubectl.server.data_dir}/admin.kubeconfig", "show", f"{namespace}/team"]) == 0
        return " ".join(capsys.readouterr().out.split())

    kubectl.output("create", "-f", "-", objects=[team])
    [quota] = rows(kubectl.output("get", "squota"))
    assert quota["ENFORCED"] == "False"
    assert mentions(shown_by_plugin(), "Enforced False", "selector", "binding")

    binding = a_binding(namespace=namespace)
    binding["quotas"] = [{"namespace": namespace, "name": "team"}]
    binding["secretRef"]["namespace"] = namespace
    kubectl.output("create", "-f", "-", objects=[binding])
    assert "Terminating" not in shown_by_plugin()

    kubectl.output("delete", "squota", "team", "--wait=false")

    [quota] = rows(kubectl.output("get", "squota"))
    [applied] = rows(kubectl.output("get", "appliedquotas"))
    assert (quota["ENFORCED"], applied["ENFORCED"]) == ("True", "True")
    assert "Terminating" in quota["AGE"]
    assert mentions(shown_by_plugin(), "Status Terminating", "Enforced True")
