"""Webhooks and policies of the cluster apply to this group, with the rights that `quotaapi register` grants."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from apis.meta.encoding.codec import encode_yaml
from apis.meta.values import Object
from tests.helpers.fakes.webhooks import WebhookServer, configuration, deny, mutate
from tests.helpers.objects.admission_configurations import a_config_map, a_policy, a_policy_binding
from tests.helpers.objects.builders import a_core, a_shoot

pytestmark = pytest.mark.e2e


@contextmanager
def applied(cluster, *objects) -> Iterator[None]:
    cluster.apply(*objects)
    try:
        yield
    finally:
        cluster.kubectl("delete", "-f", "-", stdin=b"---\n".join(map(encode_yaml, objects)))


def wait_for_answer(cluster, namespace: str, text: str) -> None:
    """Until the dry run of a create prints `text`."""
    shoot = encode_yaml(a_shoot(namespace=namespace))

    def prints() -> bool:
        arguments = ("create", "--dry-run=server", "-o", "yaml", "-f", "-")
        done = cluster.kubectl(*arguments, stdin=shoot, check=False)
        return text.encode() in done.stdout + done.stderr

    cluster.wait(prints)


def only(namespace: str, label: str = "kubernetes.io/metadata.name") -> dict[str, object]:
    return {"namespaceSelector": {"matchLabels": {label: namespace}}}


def a_bound_policy(namespace: str, api_version: str, kind: str, name: str, message: str) -> tuple[Object, Object]:
    """It denies every Shoot of the namespace with the expression `message`."""
    reference = {"name": name, "parameterNotFoundAction": "Deny"}
    return (
        a_policy(
            paramKind={"apiVersion": api_version, "kind": kind},
            validations=[{"expression": "false", "messageExpression": f"string({message})"}],
        ),
        a_policy_binding(paramRef=reference, matchResources=only(namespace)),
    )


def test_webhooks_follow_the_labels_of_the_namespace(cluster, namespace, tmp_path) -> None:
    label = mutate({"op": "add", "path": "/metadata/labels", "value": {"seen": "by-webhook"}})
    with WebhookServer(tmp_path) as hooks:
        labels = hooks.webhook("label.example.com", label, **only(namespace))
        denies = hooks.webhook("deny.example.com", deny("frozen"), **only(namespace, "frozen"))
        with applied(cluster, configuration("Mutating", "a", labels), configuration("Validating", "b", denies)):
            wait_for_answer(cluster, namespace, "seen: by-webhook")
            cluster.kubectl("label", "namespace", namespace, f"frozen={namespace}")
            wait_for_answer(cluster, namespace, '"deny.example.com" denied the request: frozen')
        wait_for_answer(cluster, namespace, "kind: Shoot")


def test_a_policy_sees_the_spec_and_status_of_the_namespace(cluster, namespace) -> None:
    message = "namespaceObject.spec.finalizers[0] + ' holds ' + namespaceObject.status.phase"
    policy = a_policy(validations=[{"expression": "false", "messageExpression": message}])
    with applied(cluster, policy, a_policy_binding(matchResources=only(namespace))):
        wait_for_answer(cluster, namespace, "kubernetes holds Active")
    wait_for_answer(cluster, namespace, "kind: Shoot")


def test_a_policy_follows_its_config_map(cluster, namespace) -> None:
    message = "params.kind + ' says ' + params.data.text"
    with applied(cluster, *a_bound_policy(namespace, "v1", "ConfigMap", "texts", message)):
        for text in ("no", "never"):
            cluster.apply(a_config_map("texts", namespace, text=text))
            wait_for_answer(cluster, namespace, f"denied request: ConfigMap says {text}")
    wait_for_answer(cluster, namespace, "kind: Shoot")


def test_a_quota_is_a_param_without_further_rights(cluster, namespace) -> None:
    kind = ("garden.sapcloud.io/v1beta1", "Quota")
    with applied(cluster, *a_bound_policy(namespace, *kind, "quota", "params.spec.metrics.cpu")):
        wait_for_answer(cluster, namespace, "denied request: 20")


def test_params_of_another_kind_apply_once_the_server_may_read_them(cluster, namespace) -> None:
    policy = a_bound_policy(namespace, "v1", "LimitRange", "range", "params.metadata.name")
    with applied(cluster, a_core("LimitRange", "range", namespace), *policy):
        wait_for_answer(cluster, namespace, "needs permission to list and watch limitranges")
        cluster.kubectl("create", "clusterrole", "params", "--verb=list,watch", "--resource=limitranges")
        cluster.kubectl(
            "create", "clusterrolebinding", "params", "--clusterrole=params", "--serviceaccount=quotaapi:quotaapi"
        )
        wait_for_answer(cluster, namespace, "denied request: range")
    cluster.kubectl("delete", "clusterrole,clusterrolebinding", "params")
