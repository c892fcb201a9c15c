"""Gatekeeper's generated policies work, and `quotaapi doctor` names a policy or webhook that blocks quotaapi.

Gatekeeper itself doesn't run here. For each template with CEL, version 3.21 creates a cluster-scoped kind, and a policy
for all API groups. The policy's parameter is a constraint of that kind, and only the constraint says what it matches.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from apis.meta.values import Object
from quotaapi.cli.doctor.command import run
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.fakes.webhooks import RawResponse, WebhookServer, configuration, deny, mutate, rule
from tests.helpers.kubernetes.applications import as_yaml
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.metering import a_definition
from tests.helpers.kubernetes.people import person, wait_allowed
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, an_object
from tests.helpers.objects.builders import a_meter, a_quota, a_request
from tests.helpers.twin.crowd import EVERYTHING

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("namespace")]

GATEKEEPER = "constraints.gatekeeper.sh"
GUIDE = "docs/tasks/meter.md"
REVIEWS = "Access reviews"
CHANGES = "Quota changes"
ALL_REVIEWS = rule("*", apiGroups=["authorization.k8s.io"])


class Doctor:
    """Runs `quotaapi doctor`, and installs the objects that it should notice."""

    def __init__(self, cluster: RealCluster, capsys: pytest.CaptureFixture[str]) -> None:
        self._cluster = cluster
        self._capsys = capsys

    def until(self, severity: str, title: str, user: Path | None = None) -> str:
        """Waits until a check has a result such as `ok` or `error`, and returns its lines."""
        found: list[str] = []

        def has_result() -> bool:
            run([f"--kubeconfig={user or self._cluster.admin}"])
            found.extend(re.findall(rf"^{severity} +{title}.*\n(?: .*\n)*", self._capsys.readouterr().out, re.M))
            return bool(found)

        self._cluster.wait(has_result)
        return found[0]

    @contextmanager
    def facing(self, *objects: Object) -> Iterator[None]:
        self._cluster.apply(*objects)
        try:
            yield
        finally:
            self._cluster.kubectl("delete", "-f-", stdin=as_yaml(objects[::-1]))
        self.until("ok", CHANGES)


@pytest.fixture
def doctor(cluster: RealCluster, capsys: pytest.CaptureFixture[str]) -> Doctor:
    return Doctor(cluster, capsys)


@pytest.fixture
def hooks(tmp_path: Path) -> Iterator[WebhookServer]:
    with WebhookServer(tmp_path) as server:
        yield server


def define_constraints(cluster: RealCluster, group: str) -> None:
    definition = a_definition("owners", name="v1beta1")
    definition["metadata"]["name"] = f"owners.{group}"
    definition["spec"] |= {"group": group, "scope": "Cluster"}
    cluster.apply(definition)
    cluster.wait(lambda: try_create(cluster, a_constraint(group, "Pod"), "--dry-run=server").returncode == 0)


def a_constraint(group: str, *kinds: str) -> Object:
    return an_object(f"{group}/v1beta1", "Owner", "owner", spec={"match": {"kinds": [{"kinds": list(kinds)}]}})


def generated(group: str, failure_policy: str = "Fail") -> tuple[Object, Object]:
    """Returns a policy that requires an owner on the kinds in its constraint, and its binding."""
    matches = "params.spec.match.kinds.exists(entry, request.kind.kind in entry.kinds)"
    policy = a_policy(
        "needs-owner",
        paramKind={"apiVersion": f"{group}/v1beta1", "kind": "Owner"},
        matchConstraints={"resourceRules": [EVERYTHING]},
        matchConditions=[{"name": "kinds", "expression": matches}],
        validations=[{"expression": "object.metadata.?labels.owner.hasValue()", "message": "it has no owner"}],
        failurePolicy=failure_policy,
    )
    # kube-apiserver can take 30 seconds to discover the new kind, and would refuse its own kinds until then.
    policy["spec"]["matchConstraints"]["excludeResourceRules"] = [
        rule("*", apiGroups=["", group, "coordination.k8s.io"])
    ]
    return policy, a_policy_binding("needs-owner", paramRef={"name": "owner", "parameterNotFoundAction": "Allow"})


def test_gatekeepers_policy_applies_only_to_the_kinds_in_its_constraint(cluster, namespace, doctor) -> None:
    define_constraints(cluster, GATEKEEPER)
    quota = a_quota(name="new", namespace=namespace)
    selector = {"kubernetes.io/metadata.name": namespace}
    cluster.apply(a_quota(name="team", namespace=namespace, scope="shared", selects=selector))
    request = a_request(namespace=namespace, quota="team", metrics={"cpu": "1"})
    request["spec"]["quotaRef"]["namespace"] = namespace
    cluster.wait(lambda: try_create(cluster, request, "--dry-run=server").returncode == 0)

    with doctor.facing(a_constraint(GATEKEEPER, "Quota"), *generated(GATEKEEPER)):
        cluster.wait(lambda: try_create(cluster, quota, "--dry-run=server").returncode != 0)
        assert b"it has no owner" in try_create(cluster, quota).stderr
        assert mentions(doctor.until("warning", CHANGES), "needs-owner", "it has no owner")

        cluster.apply(a_constraint(GATEKEEPER, "Pod"))
        doctor.until("ok", CHANGES)
        for obj in (quota, request, a_meter("persistentvolumeclaims")):
            done = try_create(cluster, obj, "--dry-run=server")
            assert done.returncode == 0, done.stderr


def test_a_policy_with_unreadable_parameters_is_named_unless_it_fails_open(cluster, doctor) -> None:
    group = "policies.example.com"
    define_constraints(cluster, group)

    with doctor.facing(a_constraint(group, "Pod"), *generated(group)):
        assert mentions(doctor.until("error", CHANGES), "needs-owner", "owners", "docs/reference/admission.md")

        cluster.apply(*generated(group, failure_policy="Ignore"))
        doctor.until("ok", CHANGES)


def broken(_request: Object) -> RawResponse:
    return RawResponse(b"", status=500)


@pytest.mark.parametrize(("script", "severity"), [(deny("no owner", code=403), "warning"), (broken, "error")])
def test_a_webhook_that_blocks_a_quota_is_named(doctor, hooks, script, severity) -> None:
    webhook = hooks.webhook("owner.example.com", script, rules=[rule("quotas")])

    with doctor.facing(configuration("Validating", "owner", webhook)):
        assert "owner.example.com" in doctor.until(severity, CHANGES)


@pytest.mark.parametrize(
    ("phase", "script", "quoted"),
    [
        ("Validating", deny("no owner", code=403), "no owner"),
        ("Mutating", mutate({"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}), "must be empty"),
    ],
)
def test_a_webhook_that_blocks_access_reviews_is_named_until_the_servers_are_exempt(
    cluster, doctor, hooks, phase, script, quoted
) -> None:
    webhook = hooks.webhook("owner.example.com", script, rules=[ALL_REVIEWS])
    conditions = yaml.safe_load(example(GUIDE, "exemption"))["matchConditions"]
    # With only this condition, the webhook still refuses the administrator's own reviews.
    by_user = [condition for condition in conditions if condition["name"] == "not-by-quotaapi"]
    # Unlike the tests' usual administrator, this one needs reviews, and so can't reach quotaapi at all.
    name = f"doctors-{phase.lower()}-admin"
    admin = person(cluster, name)
    cluster.kubectl("create", "clusterrolebinding", name, "--clusterrole=cluster-admin", f"--user={name}")
    wait_allowed(cluster, admin, "list", "nodes")

    with doctor.facing(configuration(phase, "owner", webhook)):
        for user in (cluster.admin, admin):
            assert mentions(doctor.until("error", REVIEWS, user), "owner.example.com", quoted, GUIDE)

        cluster.apply(configuration(phase, "owner", webhook | {"matchConditions": by_user}))
        doctor.until("ok", REVIEWS)


def test_both_probes_are_skipped_for_a_user_who_may_only_read(cluster, doctor) -> None:
    auditor = person(cluster, "doctors-auditor")
    cluster.kubectl("create", "clusterrole", "doctors-auditor", "--verb=get,list", "--resource=*.*")
    cluster.kubectl(
        "create", "clusterrolebinding", "doctors-auditor", "--clusterrole=doctors-auditor", "--user=doctors-auditor"
    )
    wait_allowed(cluster, auditor, "list", "nodes")

    assert "impersonate" in doctor.until("skipped", REVIEWS, auditor)
    assert "patch" in doctor.until("skipped", CHANGES, auditor)
