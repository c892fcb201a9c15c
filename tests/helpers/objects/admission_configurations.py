"""Builders for minimal valid objects of admissionregistration.k8s.io, and for their parameter objects."""

from typing import Any

from apis.meta.values import Object

SHOOT_COUNT = "count/shoots.garden.sapcloud.io"


def an_object(api_version: str, kind: str, name: str, namespace: str = "", **fields: Any) -> Object:
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def a_config_map(name: str, namespace: str, **data: Any) -> Object:
    return an_object("v1", "ConfigMap", name, namespace, data=data)


def a_resource_quota(namespace: str, shoots: str, name: str = "objects", **spec: Any) -> Object:
    return an_object("v1", "ResourceQuota", name, namespace, spec={"hard": {SHOOT_COUNT: shoots}, **spec})


def a_rule(**fields: Any) -> Object:
    """Returns a rule that matches the creation of Shoots."""
    group = {"apiGroups": ["garden.sapcloud.io"], "apiVersions": ["*"]}
    return {**group, "operations": ["CREATE"], "resources": ["shoots"], **fields}


def a_policy(name: str = "policy", expression: str = "false", **fields: Any) -> Object:
    spec = {"matchConstraints": {"resourceRules": [a_rule()]}, "validations": [{"expression": expression}]}
    return _configuration("ValidatingAdmissionPolicy", name, spec=spec | fields)


def a_policy_binding(name: str = "policy", **fields: Any) -> Object:
    spec = {"policyName": name, "validationActions": ["Deny"], **fields}
    return _configuration("ValidatingAdmissionPolicyBinding", name, spec=spec)


def a_webhook_configuration(phase: str = "Validating", name: str = "hook", **fields: Any) -> Object:
    webhook = {
        "name": f"{name}.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1"},
        "rules": [a_rule()],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return _configuration(f"{phase}WebhookConfiguration", name, webhooks=[webhook | fields])


def _configuration(kind: str, name: str, **fields: Any) -> Object:
    return an_object("admissionregistration.k8s.io/v1", kind, name, **fields)
