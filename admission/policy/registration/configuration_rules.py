"""Checks webhook and policy configurations for errors that schema validation can't detect.

The functions assume that the objects have already passed schema validation.
"""

import base64
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from admission.policy.registration.configuration_source import POLICIES, POLICY_BINDINGS
from admission.policy.registration.match_criteria import RuleWithOperations
from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.resource import Resource
from apis.meta.types.selectors import LabelSelector
from apis.meta.values import Object


def configuration_errors(obj: Object) -> Iterator[FieldError]:
    """Yields the errors that would make kube-apiserver refuse the object.

    CEL expressions aren't compiled or checked.
    """
    for path, match in _matchers(obj):
        for field in ("namespaceSelector", "objectSelector"):
            yield from _selector_errors(f"{path}.{field}", match[field])
    if obj["kind"] == POLICIES:
        yield from _policy_errors(obj["spec"])
    elif obj["kind"] == POLICY_BINDINGS:
        yield from _binding_errors(obj["spec"])
    else:
        for path, webhook in _matchers(obj):
            yield from _webhook_errors(path, webhook)


def unmatched_rules(obj: Object, served: Sequence[Resource]) -> Iterator[str]:
    """Yields warnings about rules that are valid but can never match, usually because a name is misspelt."""
    for path, match in _matchers(obj):
        if "webhooks" in obj and not match.get("rules"):
            yield f"{path} has no rules, so it is never called"
        for field in ("rules", "resourceRules", "excludeResourceRules"):
            for index, rule in enumerate(match.get(field, ())):
                for name in rule["resources"]:
                    if not _can_match(rule, name, served):
                        yield (
                            f'{path}.{field}[{index}] never matches "{name}": this server has no such '
                            "resource with these apiGroups, apiVersions and scope"
                        )


def _can_match(rule: Object, name: str, served: Sequence[Resource]) -> bool:
    only = RuleWithOperations.of({**rule, "resources": [name.partition("/")[0]]})
    return any(only.covers(resource, "", rule["operations"][0]) for resource in served)


def _matchers(obj: Object) -> Iterator[tuple[str, Object]]:
    """Yields a (field path, section) pair for each section that contains rules and selectors.

    Such a section is a webhook, `spec.matchConstraints` or `spec.matchResources`.
    """
    for index, webhook in enumerate(obj.get("webhooks", ())):
        yield f"webhooks[{index}]", webhook
    for field in ("matchConstraints", "matchResources"):
        if field in obj.get("spec", ()):
            yield f"spec.{field}", obj["spec"][field]


def _selector_errors(path: str, selector: Object) -> Iterator[FieldError]:
    try:
        LabelSelector.of_object(selector)
    except ValueError as error:
        yield field_errors.invalid(path, selector, str(error))


def _policy_errors(spec: Object) -> Iterator[FieldError]:
    if not spec["matchConstraints"].get("resourceRules"):
        yield field_errors.required("spec.matchConstraints.resourceRules")
    if not spec.get("validations") and not spec.get("auditAnnotations"):
        why = "validations or auditAnnotations must contain at least one item"
        yield field_errors.required("spec.validations", why)


def _binding_errors(spec: Object) -> Iterator[FieldError]:
    actions = spec["validationActions"]
    if "Deny" in actions and "Warn" in actions:
        why = "must not contain both Deny and Warn"
        yield field_errors.invalid("spec.validationActions", actions, why)
    if (reference := spec.get("paramRef")) is not None:
        if bool(reference.get("name")) == ("selector" in reference):
            yield field_errors.required("spec.paramRef", "exactly one of name and selector must be set")
        yield from _selector_errors("spec.paramRef.selector", reference.get("selector", {}))


def _webhook_errors(path: str, webhook: Object) -> Iterator[FieldError]:
    versions = webhook["admissionReviewVersions"]
    client = webhook["clientConfig"]
    if not {"v1", "v1beta1"}.intersection(versions):
        why = "must include v1 or v1beta1"
        yield field_errors.invalid(f"{path}.admissionReviewVersions", versions, why)
    if ("url" in client) == ("service" in client):
        yield field_errors.required(f"{path}.clientConfig", "exactly one of url and service must be set")
    elif "url" in client and not _is_webhook_url(client["url"]):
        # The message omits the URL, which may contain a password.
        why = "must have the form https://host[:port][/path]"
        yield field_errors.forbidden(f"{path}.clientConfig.url", why)
    bundle = client.get("caBundle", "")
    try:
        base64.b64decode("".join(bundle.splitlines()), validate=True)
    except ValueError:
        why = "must be PEM certificates, encoded with base64"
        yield field_errors.invalid(f"{path}.clientConfig.caBundle", bundle, why)


def _is_webhook_url(text: str) -> bool:
    try:
        url = urlsplit(text)
        reachable = url.scheme == "https" and bool(url.hostname) and url.port != 0
    except ValueError:
        return False
    return reachable and url.username is None and not url.query and not url.fragment
