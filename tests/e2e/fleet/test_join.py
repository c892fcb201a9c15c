"""What `quotaapi join` and `quotaapi doctor` do on the hub. These tests need no member cluster."""

import re
import sys
from base64 import b64decode
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from apis.garden.v1beta1.metering.meter_status import is_ready
from apis.meta.encoding.codec import encode
from quotaapi.cli.join.member import LABEL
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.environment import Environment
from tests.helpers.kubernetes.fleet import Fleet
from tests.helpers.kubernetes.gateway import Gateway, behind_proxy
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.network.pki import Authority
from tests.helpers.objects.builders import a_core, a_meter, a_metered_claim, a_metered_cluster
from tests.helpers.server.chart import rendered, run
from tests.helpers.server.python_process import python

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def charged_namespaces(fleet: Fleet, *arguments: str) -> set[str]:
    """Joins `north`, and returns the namespaces in which its role for charging is bound. `*` stands for all."""
    joined = fleet.run_join("north", *arguments)
    assert joined.returncode == 0, joined.stderr
    bindings = fleet.hub.get("clusterrolebindings,rolebindings", "-A", f"--selector={LABEL}=north")["items"]
    charging = [binding for binding in bindings if binding["roleRef"]["name"].endswith(":charge")]
    return {binding["metadata"].get("namespace", "*") for binding in charging}


def test_only_the_flag_changes_the_namespaces_that_a_member_may_charge(fleet: Fleet) -> None:
    fleet.remove_later("north")
    fleet.hub.apply(a_core("Namespace", "north-a"))

    assert charged_namespaces(fleet) == {"*"}
    assert charged_namespaces(fleet, "--namespaces=north-a") == {"north-a"}
    assert charged_namespaces(fleet) == {"north-a"}
    assert mentions(fleet.run_join("north", "--namespaces=north-a,typo").stderr, "--namespaces", "typo")
    fleet.hub.kubectl("delete", "namespace", "north-a", "--wait=false")
    assert charged_namespaces(fleet) == set()
    assert charged_namespaces(fleet, "--namespaces=*") == {"*"}


def test_a_member_cannot_lift_its_restriction_or_become_the_hub(fleet: Fleet, tmp_path: Path) -> None:
    hub = fleet.hub
    fleet.remove_later("west")
    token = tmp_path / "west"
    token.write_text(fleet.run_join("west", "--namespaces=default", "--output=kubeconfig").stdout)
    wait_allowed(hub, token, "get", "meteredclusters/west")
    uid = hub.get("namespace/kube-system")["metadata"]["uid"]
    lie = encode({"spec": {"namespaces": ["*"]}, "status": {"clusterUID": uid}}).decode()

    hub.kubectl("patch", "meteredclusters/west", "--subresource=status", "--type=merge", "-p", lie, config=token)

    assert hub.get("meteredclusters/west")["spec"]["namespaces"] == ["default"]
    assert fleet.run_join("west").returncode == 0


def test_old_tokens_are_revoked_only_after_the_newest_was_used(fleet: Fleet, tmp_path: Path) -> None:
    hub = fleet.hub
    fleet.remove_later("south")
    old = tmp_path / "old"
    new = tmp_path / "new"
    for file in (old, new):
        file.write_text(fleet.run_join("south", "--output=kubeconfig").stdout)

    assert fleet.run_join("south", "--revoke-old-tokens").returncode == 1
    for file in (old, new):
        wait_allowed(hub, file, "get", "meteredclusters/south")
    assert fleet.run_join("south", "--revoke-old-tokens").returncode == 0

    hub.wait(lambda: hub.kubectl("get", "meteredclusters/south", config=old, check=False).returncode == 1)
    hub.kubectl("get", "meteredclusters/south", config=new)


def test_joining_warns_once_a_cluster_has_used_the_name(fleet: Fleet) -> None:
    fleet.remove_later("again")
    assert not mentions(fleet.run_join("again").stderr, "rebuilt")
    used = '{"status": {"clusterUID": "1"}}'
    fleet.hub.kubectl("patch", "meteredclusters/again", "--subresource=status", "--type=merge", "-p", used)

    joined = fleet.run_join("again")

    assert joined.returncode == 0
    assert mentions(joined.stderr, "rebuilt", "quotaapi doctor")


def test_a_member_gets_all_the_authorities_that_the_administrator_trusts(fleet: Fleet, tmp_path: Path) -> None:
    fleet.remove_later("ahead")
    authorities = [fleet.hub.kube.pem, Authority(tmp_path, "next-ca").pem]
    both = tmp_path / "both.crt"
    both.write_text("".join(authorities))
    config = tmp_path / "config"
    config.write_text(fleet.hub.admin.read_text().replace(str(fleet.hub.kube.path), str(both)))

    joined = python.run("-m", "quotaapi", "join", "ahead", f"--kubeconfig={config}", "--output=kubeconfig")

    (entry,) = yaml.safe_load(joined.stdout)["clusters"]
    trusted = b64decode(entry["cluster"]["certificate-authority-data"]).decode()
    assert all(pem in trusted for pem in authorities)


def test_joining_warns_that_the_member_will_not_use_the_proxy(fleet: Fleet, tmp_path: Path) -> None:
    fleet.remove_later("proxied")
    with behind_proxy(fleet.hub, tmp_path) as config:
        joined = fleet.run_join("proxied", f"--kubeconfig={config}")
        with_url = fleet.run_join("proxied", f"--kubeconfig={config}", "--hub-url=https://hub.example.com/path")

    assert (joined.returncode, with_url.returncode) == (0, 0)
    assert mentions(joined.stderr, "Warning", "proxy-url", "--hub-url")
    assert "proxy-url" not in joined.stdout
    assert not mentions(with_url.stderr, "Warning")


def test_joining_warns_of_a_gateway_without_trying_the_token(fleet: Fleet, tmp_path: Path) -> None:
    fleet.remove_later("gated")
    with closing(Gateway(fleet.hub, tmp_path)) as gateway:
        joined = fleet.run_join("gated", f"--kubeconfig={gateway.config}")

    assert (joined.returncode, gateway.other_tokens) == (0, 0)
    assert mentions(joined.stderr, "Warning", "gateway", "--hub-url")
    assert not mentions(fleet.run_join("gated").stderr, "gateway")


def test_a_dry_run_prints_the_objects_for_git_and_joining_keeps_their_settings(fleet: Fleet) -> None:
    fleet.remove_later("git")
    cluster, *identity = yaml.safe_load_all(fleet.run_join("git", "--dry-run").stdout)
    assert not fleet.hub.get("serviceaccounts,secrets", "-A", f"--selector={LABEL}=git")["items"]
    fleet.hub.apply(cluster | {"spec": {"action": "Warn"}}, *identity)

    joined = fleet.run_join("git")

    assert joined.returncode == 0
    assert not mentions(joined.stderr, "created")
    assert fleet.hub.get("meteredclusters/git")["spec"]["action"] == "Warn"


@pytest.mark.exhaustive
@pytest.mark.usefixtures("metering")
def test_doctors_command_releases_the_claims_of_a_cluster_without_an_object(environment: Environment) -> None:
    hub = environment.cluster
    claim = a_metered_claim()
    claim["metadata"]["namespace"] = "default"
    del claim["spec"]["secretBindingRef"]
    hub.apply(a_meter(), a_metered_cluster("east"), claim)
    # Only a restore or an upgrade leads to this state, because deleting the object would release the claim.
    etcdctl = ("etcdctl", f"--endpoints={environment.etcd_url}")
    (key,) = re.findall(r"\S*/meteredclusters/east$", run(*etcdctl, "get", "--prefix", "--keys-only", "/").stdout, re.M)
    run(*etcdctl, "del", key)
    setup = f"export KUBECONFIG={hub.admin} PATH={Path(sys.executable).parent}:$PATH; "

    diagnosis = run("bash", "-c", setup + "quotaapi doctor").stdout
    (command,) = re.findall(r"\$ (quotaapi meter .*)", diagnosis)
    done = run("bash", "-c", setup + command)

    assert done.returncode == 0, done.stderr
    assert hub.get("quotaclaims", "--namespace=default")["items"] == []


@pytest.mark.exhaustive
@pytest.mark.usefixtures("metering")
def test_a_hub_without_a_meter_serves_its_member(fleet: Fleet, request: pytest.FixtureRequest) -> None:
    hub = fleet.hub
    objects = dict(rendered({"meter": {"enabled": False}}, only="built-in-meters.yaml"))
    pod = objects.pop(("Job", "quotaapi-install-meters"))["spec"]["template"]["spec"]
    hub.apply(*objects.values())
    request.addfinalizer(lambda: hub.kubectl("delete", "-n", "quotaapi", *map("/".join, objects)))
    token = hub.kubectl("create", "token", pod["serviceAccountName"], "-n", "quotaapi").stdout.decode()
    account = hub.kubeconfig("install-meters", token=token.strip())
    wait_allowed(hub, account, "patch", "meters/pods")

    job = python.run("-m", "quotaapi", *pod["containers"][0]["args"], f"--kubeconfig={account}")

    assert job.returncode == 0, job.stderr
    assert hub.get("meteredclusters")["items"] == []
    fleet.join("east")
    hub.wait(lambda: all(is_ready(meter["status"]) for meter in hub.get("meters")["items"]))
    diagnosis = python.run("-m", "quotaapi", "doctor", f"--kubeconfig={hub.admin}")
    assert diagnosis.returncode == 0, diagnosis.stdout
