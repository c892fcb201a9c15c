"""Limits what the author of a Meter can read.

An expression can turn any field into an amount, a metric's name or an error, and the author can read all of those.
RBAC alone doesn't restrict that, because kube-apiserver sends a webhook whole objects without asking whether it may
read them. So there are three rules:

* No expression is evaluated on a Secret, even if the meter may read Secrets in order to count them.
* No expression is evaluated on an object that the meter may not list (`quotaapi.meter.webhook.request_price`).
* Some resources can't be metered at all. For example, TokenReviews carry credentials (`metered_resources`).

The server refuses a Meter that breaks the first or the last rule. The meter applies all three itself, because a member
can't rely on its hub, and because a stored Meter may never have passed this validation.
"""

from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.metering.metered_resources import name_errors
from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.types.names import dns1123_label, dns1123_subdomain
from apis.meta.unstructured import at, list_at, text_at
from apis.meta.values import ReadOnlyObject

_SECRETS: Final = "secrets"
_EXPRESSION_FIELDS: Final = ("references", "variables", "charges", "pausedIf")

EXPRESSIONS_IGNORED: Final = "the Meter's expressions are ignored, because they would read Secrets"


def secret_errors(name: str, spec: object) -> Iterator[FieldError]:
    """Yields an error for each field through which a Meter's expressions would read Secrets."""
    for field in _EXPRESSION_FIELDS:
        if name == _SECRETS and at(spec, field):
            why = "expressions could reveal the data of Secrets: remove this field, and limit count/secrets instead"
            yield field_errors.forbidden(f"spec.{field}", why)
    for path, group, _, resource in _referenced(spec):
        if (group, resource) == ("", _SECRETS):
            why = "expressions could reveal the data of Secrets: refer to another resource, such as configmaps"
            yield field_errors.forbidden(f"{path}.resource", why)


def reads_secrets(name: str, spec: object) -> bool:
    """Reports whether a Meter's expressions would read Secrets, so that the meter ignores all of them."""
    return next(secret_errors(name, spec), None) is not None


def evaluated_spec(name: str, spec: ReadOnlyObject) -> ReadOnlyObject:
    """Returns a Meter's spec, without its expressions if they would read Secrets."""
    if not reads_secrets(name, spec):
        return spec
    return {field: value for field, value in spec.items() if field not in _EXPRESSION_FIELDS}


def has_valid_resources(name: str, spec: object) -> bool:
    """Reports whether a Meter's resource can be metered, and whether all the resources that it names are well formed.

    The names become URLs and webhook rules, so a slash or a wildcard could reach Secrets under another name.
    """
    resource, _, group = name.partition(".")
    if dns1123_subdomain(name) or dns1123_label(text_at(spec, "version")) or any(name_errors(group, resource)):
        return False
    return not any(
        (group and dns1123_subdomain(group)) or dns1123_label(version) or dns1123_label(resource)
        for _, group, version, resource in _referenced(spec)
    )


def _referenced(spec: object) -> Iterator[tuple[str, str, str, str]]:
    """Yields the field path, the group, the version and the plural of each resource in `spec.references`."""
    for index, reference in enumerate(list_at(spec, "references")):
        for position, listed in enumerate(list_at(reference, "resources")):
            group, _, version = text_at(listed, "apiVersion").rpartition("/")
            yield f"spec.references[{index}].resources[{position}]", group, version, text_at(listed, "resource")
