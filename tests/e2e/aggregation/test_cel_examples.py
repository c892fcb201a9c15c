"""kube-apiserver agrees with the outcomes that the unit tests expect of CEL expressions."""

import re
from collections.abc import Sequence

import pytest

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.values import Object
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.objects.admission_configurations import a_config_map, a_policy, a_policy_binding, a_rule
from tests.helpers.objects.cel_examples import OUTCOMES

pytestmark = pytest.mark.e2e

NEWER_FUNCTIONS = re.compile(r"\.(sortBy|flatten)\(")
"""Kubernetes 1.34 refuses them in a new policy; 1.36 does not."""


def errors_of(cluster: RealCluster, objects: Sequence[Object], *command: str) -> str:
    listed = encode({"apiVersion": "v1", "kind": "List", "items": objects})
    return cluster.kubectl(*command, "-f", "-", stdin=listed, check=False).stderr.decode()


def outcomes_in(cluster: RealCluster, expressions: Sequence[str]) -> dict[str, str]:
    """Each expression gets a policy for one ConfigMap. The last policy shows when all are in effect."""
    named = {f"cel-{n}": text for n, text in enumerate([*expressions, "false"])}
    policies = []
    probes = [a_config_map(name, "default") for name in named]
    for name, text in named.items():
        rule = a_rule(apiGroups=[""], resources=["configmaps"], resourceNames=[name])
        policies += [a_policy(name, text, matchConstraints={"resourceRules": [rule]}), a_policy_binding(name)]
    try:
        refused = errors_of(cluster, policies, "create", "--validate=false")
        created = cluster.kubectl("get", "validatingadmissionpolicies", "-o", "name").stdout
        dry_run = "create", "--dry-run=server", "--validate=false"
        cluster.wait(lambda: "denied request" in errors_of(cluster, probes[-1:], *dry_run))
        denied = errors_of(cluster, probes, *dry_run)
    finally:
        errors_of(cluster, policies, "delete", "--wait=false")
    outcomes = dict.fromkeys(expressions, "not created")
    for name in re.findall(r"/(cel-\d+)", created.decode()):
        outcomes[named[name]] = "true"
    for name in re.findall(r'"(cel-\d+)" is invalid', refused):
        outcomes[named[name]] = "invalid"
    for name, word in re.findall(r"'(cel-\d+)' denied request: (\w+)", denied):
        outcomes[named[name]] = "false" if word == "failed" else "error"
    return {text: outcomes[text] for text in expressions}


def test_kube_apiserver_has_the_expected_outcomes(cluster) -> None:
    minor = int(decode_json(cluster.kubectl("get", "--raw", "/version").stdout).value["minor"])
    expected = {text: outcome for text, outcome in OUTCOMES.items() if minor >= 36 or not NEWER_FUNCTIONS.search(text)}

    assert outcomes_in(cluster, list(expected)) == expected


def test_kube_apiserver_has_the_documented_cost_limit(cluster) -> None:
    def unique(count: int) -> str:
        items = f"'{','.join(map(str, range(count)))}'.split(',').map(n, {{'name': n}})"
        return f"[{items}].all(l, l.all(a, l.exists_one(b, a.name == b.name)))"

    assert list(outcomes_in(cluster, [unique(360), unique(500)]).values()) == ["true", "error"]
