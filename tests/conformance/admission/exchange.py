"""An exchange is a configuration and one request.

All exchanges share one server. Each has a namespace of its name, and its webhooks and policies select only that.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Final, Literal

from apis.meta.values import Object
from tests.helpers.fakes.webhooks import Script, WebhookServer, allow, configuration, mutate, rule
from tests.helpers.objects.builders import a_profile, a_shoot, a_worker

USER: Final = "alice"
REGISTRATION: Final = "admissionregistration.k8s.io/v1"


def shoot(name: str = "one", **metadata: object) -> Object:
    """It already has the annotation that only this server would add, and the defaults of the recorded CRD."""
    usual = {"labels": {"tier": "dev"}, "annotations": {"garden.sapcloud.io/createdBy": USER}}
    obj = a_shoot(workers=[a_worker() | {"maxSurge": 1, "maxUnavailable": 0}])
    obj["spec"]["kubernetes"]["allowPrivilegedContainers"] = True
    return obj | {"metadata": ({"name": name} if name else {}) | usual | metadata}


@dataclass(frozen=True, slots=True)
class Write:
    """`path` is below the namespace, or below the group version if it starts with a slash.

    `existing`: shoots that are created before anything is configured. A PUT gets the first one's resourceVersion.
    `conflicts`: another client writes the status of the shoot during the first call of a webhook.
    """

    method: str
    path: str
    body: Object | list[Object] | None = None
    content_type: str = "application/json"
    existing: tuple[Object, ...] = (shoot(),)
    conflicts: bool = False

    def query(self, query: str) -> Write:
        return replace(self, path=f"{self.path}?{query}")


def create(obj: Object, path: str = "shoots") -> Write:
    return Write("POST", path, obj, existing=())


def patch(body: Object, path: str = "shoots/one") -> Write:
    return Write("PATCH", path, body, "application/merge-patch+json")


def create_profile(name: str) -> Write:
    metadata = {"name": name, "labels": {"profile": name}}
    return create(a_profile() | {"metadata": metadata}, "/cloudprofiles")


CREATE: Final = create(shoot())
UPDATE: Final = Write("PUT", "shoots/one", shoot(labels={"tier": "prod"}))
PATCH: Final = patch({"metadata": {"labels": {"tier": "prod"}}})
APPLY: Final = Write("PATCH", "shoots/one?fieldManager=git&force=true", UPDATE.body, "application/apply-patch+yaml")
STATUS: Final = patch({"status": {"seed": "eu"}}, "shoots/one/status")
DELETE: Final = Write("DELETE", "shoots/one")
DELETE_ALL: Final = Write("DELETE", "shoots", existing=(shoot(), shoot("two")))
DRY_RUN: Final = CREATE.query("dryRun=All")


@dataclass(frozen=True, slots=True)
class ScriptedWebhook:
    """Webhooks of one `phase` and `group` share a configuration. `client` replaces fields of the `clientConfig`."""

    phase: Literal["Mutating", "Validating"]
    script: Script
    fields: Object
    group: str = "a"
    client: Object = field(default_factory=dict)


def mutating(script: Script | None = None, **fields: object) -> ScriptedWebhook:
    return ScriptedWebhook("Mutating", script or allow(), fields)


def validating(script: Script | None = None, **fields: object) -> ScriptedWebhook:
    return ScriptedWebhook("Validating", script or allow(), fields)


def sets(path: str, value: object, **fields: object) -> ScriptedWebhook:
    return mutating(mutate({"op": "add", "path": path, "value": value}), **fields)


@dataclass(frozen=True, slots=True)
class PolicyWithBindings:
    spec: Object
    bindings: tuple[Object, ...] = ({},)

    def bound(self, *bindings: Object) -> PolicyWithBindings:
        return replace(self, bindings=bindings)


def policy(*validations: str | Object, **spec: object) -> PolicyWithBindings:
    """Unless told otherwise, it is for all writes of shoots and has one binding with the action `Deny`."""
    listed = [{"expression": validation} if isinstance(validation, str) else validation for validation in validations]
    return PolicyWithBindings({"validations": listed, **spec})


def labelled(**labels: str) -> Object:
    return {"matchLabels": labels}


def conditions(*expressions: str) -> list[Object]:
    return [{"name": f"c{i}", "expression": expression} for i, expression in enumerate(expressions)]


class AdmissionExchange:
    """An API request, together with the webhooks and policies that are configured for it.

    `unchecked` means that kube-apiserver would refuse the configuration, so the recorder writes it to etcd. Clusters
    have such objects from other versions of Kubernetes.
    """

    def __init__(
        self, name: str, write: Write, *parts: ScriptedWebhook | PolicyWithBindings, unchecked: bool = False
    ) -> None:
        self.name = name
        self.write = write
        self.unchecked = unchecked
        self.webhooks = {
            f"{part.phase.lower()}-{i}.example.com": part
            for i, part in enumerate(parts)
            if isinstance(part, ScriptedWebhook)
        }
        self._policies = [part for part in parts if isinstance(part, PolicyWithBindings)]

    def webhook_configurations(self, server: WebhookServer, script_of: Mapping[str, Script]) -> Iterator[Object]:
        groups: dict[tuple[Literal["Mutating", "Validating"], str], list[Object]] = {}
        for name, hook in self.webhooks.items():
            webhook = server.webhook(f"{self.name}/{name}", script_of[name], **self._confined(hook.fields))
            webhook["clientConfig"] |= hook.client
            groups.setdefault((hook.phase, hook.group), []).append(webhook | {"name": name})
        for (phase, group), webhooks in groups.items():
            yield configuration(phase, f"{self.name}.{group}", *webhooks)

    def policies_and_bindings(self) -> Iterator[Object]:
        for i, policy in enumerate(self._policies):
            name = f"{self.name}.{i}"
            match = {"resourceRules": [rule("shoots")], **policy.spec.get("matchConstraints", {})}
            spec = policy.spec | {"matchConstraints": self._confined(match)}
            yield _registered("ValidatingAdmissionPolicy", name, spec)
            for j, binding in enumerate(policy.bindings):
                spec = {"policyName": name, "validationActions": ["Deny"], **binding}
                yield _registered("ValidatingAdmissionPolicyBinding", f"{name}.{j}", spec)

    def _confined(self, fields: Object) -> Object:
        own = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": [self.name]}
        selector = fields.get("namespaceSelector", {})
        expressions = [own, *selector.get("matchExpressions", ())]
        return fields | {"namespaceSelector": selector | {"matchExpressions": expressions}}


def _registered(kind: str, name: str, spec: Object) -> Object:
    return {"apiVersion": REGISTRATION, "kind": kind, "metadata": {"name": name}, "spec": spec}
