"""The objects that register the server at a cluster, and its serving certificate."""

from base64 import b64decode, b64encode
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import yaml

from apis.garden.v1beta1.register import RESOURCES
from quotaapi.cli.register.account_access import cluster_entry
from quotaapi.cli.register.command import run
from quotaapi.cli.register.objects import ServiceLocation, path_of, registration, serving_secret
from quotaapi.https.service_certificate import (
    ServiceCertificate,
    is_usable,
    issue_service_certificate,
    unexpired_authorities,
)
from tests.helpers.facts import mentions
from tests.helpers.network.pki import Authority

NOW = datetime(2024, 1, 2, tzinfo=UTC)
WRITES = {"create", "update", "patch", "delete", "deletecollection", "*"}


def named(objects: Sequence[dict[str, Any]], kind: str, name: str) -> dict[str, Any]:
    return next(o for o in objects if (o["kind"], o["metadata"]["name"]) == (kind, name))


def test_a_dry_run_prints_what_is_registered(capsys, tmp_path) -> None:
    bundle = Authority(tmp_path, "ca").path

    code = run("register", ["--dry-run", "--namespace", "other", "--ca-file", str(bundle)])

    printed = list(yaml.safe_load_all(capsys.readouterr().out))
    assert (code, printed) == (0, list(registration(ServiceLocation("other"), bundle.read_bytes())))


@pytest.mark.parametrize(
    ("content", "facts"),
    [
        (b"", ["no certificate"]),
        (b"words", ["PEM bundle"]),
        (issue_service_certificate(["quota.example.org"], NOW).cert, ["quota.example.org", "quotaapi.quotaapi.svc"]),
    ],
)
def test_an_unsuitable_ca_file_is_refused_even_in_a_dry_run(capsys, tmp_path, content, facts) -> None:
    bundle = tmp_path / "ca.crt"
    bundle.write_bytes(content)

    code = run("register", ["--dry-run", "--ca-file", str(bundle)])

    said = capsys.readouterr()
    assert (code, said.out) == (1, "")
    assert said.err.startswith("quotaapi register: ")
    assert mentions(said.err, bundle, *facts)


@pytest.mark.parametrize("field", ["certificate-authority", "certificate-authority-data"])
@pytest.mark.parametrize("newline", [b"\n", b"\r\n"])
def test_the_kubeconfig_of_a_server_or_a_member_gets_no_private_key(tmp_path, field, newline) -> None:
    made = issue_service_certificate(["localhost"], NOW)
    combined = tmp_path / "combined.pem"
    combined.write_bytes((made.cert + made.key).replace(b"\n", newline))
    value = b64encode(combined.read_bytes()).decode() if field.endswith("-data") else str(combined)

    entry = cluster_entry({"server": "https://localhost", field: value}, made.ca_bundle)

    assert b64decode(entry["certificate-authority-data"]).split() == (made.cert + made.ca_bundle).split()


def test_a_missing_ca_file_is_reported_with_its_option(capsys, tmp_path) -> None:
    with pytest.raises(SystemExit) as ended:
        run("register", ["--ca-file", str(tmp_path / "nope")])

    assert ended.value.code == 2
    assert f"--ca-file {tmp_path}/nope: No such file" in capsys.readouterr().err


@pytest.mark.parametrize("command", ["register", "unregister"])
def test_help_describes_what_the_command_does(capsys, command) -> None:
    with pytest.raises(SystemExit):
        run(command, ["--help"])

    about, rest = capsys.readouterr().out.split("Examples:")
    assert "`quotaapi unregister`." not in about
    assert f"Usage:\n  quotaapi {command}" in rest
    assert mentions(about, "Delete") is (command == "unregister")


def test_the_ca_bundle_is_in_the_api_service() -> None:
    service = named(registration(ServiceLocation(), b"bundle"), "APIService", "v1beta1.garden.sapcloud.io")

    assert b64decode(service["spec"]["caBundle"]) == b"bundle"
    assert service["spec"]["insecureSkipTLSVerify"] is False


@pytest.mark.parametrize("role", ["view", "edit", "admin"])
def test_no_cluster_role_can_write_quotas_usages_limit_ranges_or_shared_bindings(role) -> None:
    rules = named(registration(ServiceLocation(), b""), "ClusterRole", f"quotaapi:{role}")["rules"]
    written = {resource for rule in rules if WRITES & set(rule["verbs"]) for resource in rule["resources"]}

    assert written.isdisjoint({"quotas", "quotausages", "shootlimitranges", "secretbindings", "crosssecretbindings"})


def test_viewers_read_everything_that_is_in_a_namespace() -> None:
    rules = named(registration(ServiceLocation(), b""), "ClusterRole", "quotaapi:view")["rules"]
    read = {resource for rule in rules for resource in rule["resources"]}

    assert {r.plural for r in RESOURCES if r.namespaced and "get" in r.verbs} <= read


def test_only_operators_write_corrections_and_only_viewers_list_bills() -> None:
    def roles_with(resource: str, verbs: set[str]) -> set[str]:
        return {
            role["metadata"]["name"]
            for role in registration(ServiceLocation(), b"")
            for rule in role.get("rules", ())
            if {"garden.sapcloud.io", "*"} & set(rule["apiGroups"])
            if {resource, "*"} & set(rule["resources"]) and {*verbs, "*"} & set(rule["verbs"])
        }

    assert roles_with("corrections", WRITES) == {"quotaapi:operator"}
    assert roles_with("corrections/status", WRITES) == {"quotaapi:operator"}
    assert roles_with("bills", {"list"}) == {"quotaapi:operator", "quotaapi:view"}
    assert roles_with("refusals", {"list"}) == roles_with("bills", {"list"})
    assert roles_with("usagereports", {"list"}) == roles_with("bills", {"list"})
    readers = {"quotaapi:operator", "quotaapi:view", "quotaapi:department-admin"}
    assert roles_with("quotas/usage", {"get"}) == readers | {"quotaapi:meter"}
    for subresource in ("bill", "refusals", "requests"):
        assert roles_with(f"quotas/{subresource}", {"get"}) == readers


def test_who_may_create_shoots_may_review_them() -> None:
    rules = named(registration(ServiceLocation(), b""), "ClusterRole", "quotaapi:edit")["rules"]
    verbs = {resource: rule["verbs"] for rule in rules for resource in rule["resources"]}

    assert "create" in verbs["shoots"]
    assert verbs["quotareviews"] == ["create"]


def test_the_server_lists_no_secrets_and_writes_only_events_and_usage() -> None:
    objects = registration(ServiceLocation(), b"")
    roles = [named(objects, "ClusterRole", name) for name in ("quotaapi", "quotaapi:secret-reader")]
    rules = [rule for role in roles for rule in role["rules"]]

    assert [rule["apiGroups"] for rule in rules if "*" in str(rule)] == [["constraints.gatekeeper.sh"]]
    assert {r: tuple(rule["verbs"]) for rule in rules for r in rule["resources"]} == {
        "*": ("list", "watch"),
        "namespaces": ("get", "list", "watch"),
        "secrets": ("get",),
        "events": ("create",),
        "resourcequotas/status": ("patch",),
        "resourcequotas": ("list", "watch"),
        "configmaps": ("list", "watch"),
        "mutatingwebhookconfigurations": ("list", "watch"),
        "validatingwebhookconfigurations": ("list", "watch"),
        "validatingadmissionpolicies": ("list", "watch"),
        "validatingadmissionpolicybindings": ("list", "watch"),
    }


def test_paths_are_kube_apiservers() -> None:
    objects = registration(ServiceLocation(), b"")

    assert path_of(named(objects, "APIService", "v1beta1.garden.sapcloud.io")) == (
        "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.garden.sapcloud.io"
    )
    assert path_of(serving_secret(ServiceLocation(), ServiceCertificate())) == (
        "/api/v1/namespaces/quotaapi/secrets/quotaapi-serving"
    )


def test_a_serving_certificate_is_usable_until_it_is_about_to_expire() -> None:
    names = ServiceLocation().server_names
    made = issue_service_certificate(names, NOW)

    def good(days: int, wanted: Sequence[str] = names) -> bool:
        return is_usable(made, wanted, NOW + timedelta(days=days))

    assert (good(0), good(330), good(340)) == (True, True, False)
    assert not good(0, [*names, "another.example.org"])


def test_a_certificate_of_another_ca_is_not_usable() -> None:
    names = ServiceLocation().server_names
    made = issue_service_certificate(names, NOW)
    other = issue_service_certificate(names, NOW)

    assert not is_usable(replace(made, ca_bundle=other.ca_bundle), names, NOW)
    assert not is_usable(replace(made, key=other.key), names, NOW)
    assert not is_usable(ServiceCertificate(), names, NOW)


def test_authorities_that_expired_are_left_out() -> None:
    old = issue_service_certificate(["a"], NOW - timedelta(days=4000)).ca_bundle
    new = issue_service_certificate(["a"], NOW).ca_bundle

    assert unexpired_authorities(old + new, NOW) == new
    assert unexpired_authorities(b"", NOW) == b""
