"""Helm, kubectl and Flux apply and delete a Secret, a Quota, a binding and a Shoot in one run."""

from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import pytest
import yaml

from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.group import GROUP
from tests.helpers.clients.kubectl import minor_version
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import DEFINITIONS, allow_everywhere, user_with_role, wait_allowed
from tests.helpers.kubernetes.workplace import FLUX_APPLY, Workplace, require, write_kustomization
from tests.helpers.objects.builders import a_binding, a_core, a_profile, a_quota, a_shoot

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CROSS = "CrossSecretBinding"
APPLYSET_MINOR = 27
KUSTOMIZATIONS = "kustomizations.kustomize.toolkit.fluxcd.io"


@pytest.fixture
def sponsor(cluster: RealCluster, tmp_path: Path) -> Iterator[Workplace]:
    """A user with the roles `admin` and `quotaapi:operator` in an empty namespace."""
    namespace = f"garden-{uuid4().hex[:8]}"
    cluster.apply(a_core("Namespace", namespace), a_profile())
    role = ("--clusterrole=quotaapi:operator", "--user=deployer")
    cluster.kubectl("create", "rolebinding", "operator", "-n", namespace, *role)
    who = user_with_role(cluster, namespace, "admin", "deployer")
    wait_allowed(cluster, who, "create", f"quotas.{GROUP}", "-n", namespace)
    yield Workplace(tmp_path, who, namespace)
    cluster.kubectl("delete", "namespace", namespace, "--wait=false", check=False)


def sponsors_set(namespace: str, *, kind: str = CROSS, annotated: bool = True, cpu: str = "20") -> list[Object]:
    binding = a_binding(namespace=namespace, kind=kind, quotas=["quota"], quota_namespace=namespace)
    if annotated:
        binding["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    quota = a_quota(namespace=namespace, metrics={"cpu": cpu}, days=14)
    return [a_core("Secret", "account", namespace), quota, binding]


def write_chart(user: Workplace, kind: str, *, annotated: bool) -> None:
    user.write("chart/Chart.yaml", {"apiVersion": "v2", "name": "trial", "version": "1.0.0"})
    user.write("chart/values.yaml", {"machines": 2})
    objects = sponsors_set(user.namespace, kind=kind, annotated=annotated)
    user.write("chart/templates/sponsor.yaml", *objects)
    shoot = a_shoot(machines=999, namespace=user.namespace, binding_kind=kind)
    path = user.write("chart/templates/shoot.yaml", shoot)
    path.write_text(path.read_text().replace("Max: 999", "Max: {{ .Values.machines }}"))


def used_cpu(cluster: RealCluster, namespace: str) -> str:
    quota = cluster.get(f"quotas.{GROUP}", "quota", "-n", namespace)
    return str(quota["status"]["used"]["cpu"])


def remaining(cluster: RealCluster, namespace: str) -> list[str]:
    """Returns the kinds of the quotas, bindings and shoots in a namespace."""
    items = cluster.get("squota,csb,sb,shoots", "-n", namespace)["items"]
    return sorted(item["kind"] for item in items)


@pytest.mark.parametrize(("kind", "annotated"), [("SecretBinding", False), (CROSS, True)])
def test_helm_installs_upgrades_and_uninstalls_in_one_run_each(
    cluster: RealCluster, sponsor: Workplace, kind: str, annotated: bool
) -> None:
    require("helm")
    write_chart(sponsor, kind, annotated=annotated)
    install, upgrade, uninstall = sponsor.commands("helm")

    sponsor.run(install)
    assert used_cpu(cluster, sponsor.namespace) == "4"
    sponsor.run(upgrade)
    assert used_cpu(cluster, sponsor.namespace) == "10"
    sponsor.run(uninstall)
    cluster.wait(lambda: not remaining(cluster, sponsor.namespace))


def with_share(namespace: str, *, bound: bool) -> list[Object]:
    """Returns the sponsor's set with a second Quota, which the binding names if `bound` is set."""
    secret, quota, binding = sponsors_set(namespace)
    if bound:
        binding["quotas"].append({"namespace": namespace, "name": "share"})
    share = a_quota(name="share", namespace=namespace, scope="project", metrics={"cpu": "10"})
    return [secret, quota, binding, share]


def test_helm_adds_a_quota_to_a_binding_in_use_in_two_upgrades(cluster: RealCluster, sponsor: Workplace) -> None:
    require("helm")
    namespace = sponsor.namespace
    write_chart(sponsor, CROSS, annotated=True)
    sponsor.run(sponsor.commands("helm")[0])
    bound, unbound = (
        sponsor.write("chart/templates/sponsor.yaml", *with_share(namespace, bound=bound)).read_text()
        for bound in (True, False)
    )
    template = f"{{{{ if .Values.share.bind }}}}\n{bound}{{{{ else }}}}\n{unbound}{{{{ end }}}}\n"
    (sponsor.folder / "chart/templates/sponsor.yaml").write_text(template)
    create, bind = sponsor.commands("helm-second-quota")

    assert "a binding that is in use cannot refer to a missing quota" in sponsor.run(bind, status=1)
    assert remaining(cluster, namespace) == [CROSS, "Quota", "Shoot"]
    sponsor.run(create)
    sponsor.run(bind)

    usage = cluster.get("quotausages", f"{namespace}.share", "-n", namespace)
    assert usage["status"]["used"] == {"cpu": "4"}


def test_helm_is_told_the_annotation_that_a_binding_lacks(sponsor: Workplace) -> None:
    require("helm")
    write_chart(sponsor, CROSS, annotated=False)

    assert ALLOW_MISSING in sponsor.run(sponsor.commands("helm")[0], status=1)


def test_kubectl_deletes_the_file_that_it_applied(cluster: RealCluster, sponsor: Workplace) -> None:
    namespace = sponsor.namespace
    objects = sponsors_set(namespace, annotated=False)
    sponsor.write("trial.yaml", *objects, a_shoot(namespace=namespace))
    sponsor.run("kubectl apply -f trial.yaml")

    told = sponsor.run(sponsor.commands("prune")[1])

    assert f"Quota {namespace}/quota stays in effect" in told
    assert remaining(cluster, namespace) == []


def test_kubectl_prunes_an_applyset(cluster: RealCluster, sponsor: Workplace) -> None:
    if minor_version() < APPLYSET_MINOR:
        pytest.skip(f"kubectl has --applyset from 1.{APPLYSET_MINOR} on")
    namespace = sponsor.namespace
    apply = sponsor.commands("prune")[0]
    secret, *others = sponsors_set(namespace, annotated=False)
    sponsor.write("trial.yaml", secret, *others, a_shoot(namespace=namespace))
    sponsor.run(apply)
    assert remaining(cluster, namespace) == [CROSS, "Quota", "Shoot"]

    sponsor.write("trial.yaml", secret)
    told = sponsor.run(apply)

    assert told.count(" pruned\n") == 3
    cluster.wait(lambda: not remaining(cluster, namespace))


def test_kubectl_diffs_and_applies_a_kustomization_with_the_annotation(
    cluster: RealCluster, sponsor: Workplace
) -> None:
    namespace = sponsor.namespace
    diff, apply = sponsor.commands("kustomize")
    write_kustomization(sponsor, "sponsor", *sponsors_set(namespace, annotated=False))
    assert ALLOW_MISSING in sponsor.run(diff, status=2)

    write_kustomization(sponsor, "sponsor", *sponsors_set(namespace))
    assert f"+kind: {CROSS}" in sponsor.run(diff, status=1)  # 1 means that there are differences

    write_kustomization(sponsor, "sponsor", *sponsors_set(namespace), a_shoot(namespace=namespace))
    sponsor.run(apply)
    assert used_cpu(cluster, namespace) == "2"
    sponsor.run(diff)


def install_flux_kustomizations(cluster: RealCluster, user: Workplace) -> None:
    """Defines Flux's kind Kustomization, which `flux diff` reads from the cluster."""
    exported = user.run("flux install --export --components=kustomize-controller")
    objects = (obj for obj in yaml.safe_load_all(exported) if obj)
    cluster.apply(*(obj for obj in objects if obj["metadata"]["name"] == KUSTOMIZATIONS))
    cluster.wait(lambda: cluster.kubectl("get", KUSTOMIZATIONS, check=False).returncode == 0)
    allow_everywhere(cluster, "deployer", "get", KUSTOMIZATIONS)


def test_flux_diffs_a_new_set_with_the_annotation(cluster: RealCluster, sponsor: Workplace) -> None:
    require("flux")
    install_flux_kustomizations(cluster, sponsor)
    namespace = sponsor.namespace
    [diff] = sponsor.commands("flux")
    source = {"kind": "GitRepository", "name": "trial"}
    kustomization = {
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1",
        "kind": "Kustomization",
        "metadata": {"name": "sponsor", "namespace": namespace},
        "spec": {"interval": "10m", "path": "./sponsor", "prune": True, "sourceRef": source},
    }
    cluster.apply(kustomization)
    write_kustomization(sponsor, "sponsor", *sponsors_set(namespace, annotated=False))
    assert ALLOW_MISSING in sponsor.run(diff, status=2)

    write_kustomization(sponsor, "sponsor", *sponsors_set(namespace))
    told = sponsor.run(diff, status=1)  # 1 means that there are differences

    assert told.count(" created\n") == 3


def test_flux_applies_the_sponsors_set_and_then_the_members(cluster: RealCluster, sponsor: Workplace) -> None:
    require("flux")
    allow_everywhere(cluster, "deployer", "get", DEFINITIONS)
    namespace = sponsor.namespace
    sponsor.run(f"kubectl create deploy source-controller -n {namespace} --image=none --replicas=0")

    def apply(*objects: Object, status: int = 0) -> str:
        write_kustomization(sponsor, "set", *objects)
        return sponsor.run(f"{FLUX_APPLY} set -n {namespace}", status=status)

    small, large = (a_shoot(machines=count, namespace=namespace) for count in (1, 15))
    assert ALLOW_MISSING in apply(*sponsors_set(namespace, annotated=False), status=1)
    assert "dry-run failed" in apply(*sponsors_set(namespace), small, status=1)
    apply(*sponsors_set(namespace))
    apply(small)
    assert apply(*sponsors_set(namespace), small).count(" unchanged\n") == 4

    assert "in use cannot refer to a missing quota" in apply(*with_share(namespace, bound=True), status=1)
    apply(*with_share(namespace, bound=False))
    apply(*with_share(namespace, bound=True))
    apply(*sponsors_set(namespace))

    raised = sponsors_set(namespace, cpu="30")
    assert "dry-run failed (Forbidden)" in apply(*raised, large, status=1)
    apply(*raised)
    apply(large)
    assert used_cpu(cluster, namespace) == "30"
