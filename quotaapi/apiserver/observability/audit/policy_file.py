"""Reads an audit policy file, which contains an audit.k8s.io/v1 Policy."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Anything, Boolean, ListOf, String, Struct
from apis.meta.types.names import dns1123_subdomain
from apis.meta.values import Object
from quotaapi.apiserver.observability.audit.policy import LEVEL_NAMES, STAGES, GroupResources, Level, Recording, Rule
from quotaapi.apiserver.options.config_file import ConfigFileError, read_config_file

_LEVELS: Final = dict(zip(LEVEL_NAMES, Level, strict=True))
_STRINGS: Final = ListOf(items=String())
_STAGES: Final = ListOf(items=String(enum=STAGES))

_RESOURCES: Final = Struct(fields={"group": String(), "resources": _STRINGS, "resourceNames": _STRINGS})
_RULE: Final = Struct(
    fields={
        "level": String(enum=tuple(_LEVELS)),
        "users": _STRINGS,
        "userGroups": _STRINGS,
        "verbs": _STRINGS,
        "resources": ListOf(items=_RESOURCES),
        "namespaces": _STRINGS,
        "nonResourceURLs": _STRINGS,
        "omitStages": _STAGES,
        "omitManagedFields": Boolean(),
    },
    required=("level",),
)
_POLICY: Final = Schema(
    Struct(
        fields={
            "metadata": Anything(),
            "rules": ListOf(items=_RULE, min_items=1),
            "omitStages": _STAGES,
            "omitManagedFields": Boolean(),
        },
        required=("rules",),
    )
)


def read_policy(path: Path) -> Sequence[Rule]:
    """Reads a policy file and returns its rules.

    Raises ConfigFileError if the file is invalid, or OSError if it is unreadable.
    """
    policy = read_config_file(path, "Policy", ("audit.k8s.io/v1",), _POLICY)
    if faults := [str(fault) for fault in _conflicts(policy["rules"])]:
        raise ConfigFileError(f"{path}: {'; '.join(faults)}")
    return [_rule(rule, policy) for rule in policy["rules"]]


def _rule(rule: Object, policy: Object) -> Rule:
    def names(field: str) -> frozenset[str]:
        return frozenset(rule.get(field, ()))

    omits = bool({**policy, **rule}.get("omitManagedFields"))
    return Rule(
        Recording(_LEVELS[rule["level"]], names("omitStages") | frozenset(policy.get("omitStages", ())), omits),
        names("users"),
        names("userGroups"),
        names("verbs"),
        names("namespaces"),
        tuple(
            GroupResources(
                entry.get("group", ""), tuple(entry.get("resources", ())), frozenset(entry.get("resourceNames", ()))
            )
            for entry in rule.get("resources", ())
        ),
        tuple(rule.get("nonResourceURLs", ())),
    )


def _conflicts(rules: Sequence[Object]) -> Iterator[FieldError]:
    """Yields the errors that the schema cannot detect."""
    for index, rule in enumerate(rules):
        path = f"rules[{index}]"
        for at, url in enumerate(rule.get("nonResourceURLs", ())):
            yield from _url_faults(f"{path}.nonResourceURLs[{at}]", url)
        if rule.get("nonResourceURLs") and (rule.get("resources") or rule.get("namespaces")):
            why = "may not be set together with resources or namespaces: no request matches both"
            yield field_errors.forbidden(f"{path}.nonResourceURLs", why)
        for at, entry in enumerate(rule.get("resources", ())):
            yield from _resource_faults(f"{path}.resources[{at}]", entry)


def _url_faults(path: str, url: str) -> Iterator[FieldError]:
    if url != "*" and not url.startswith("/"):
        yield field_errors.invalid(path, url, "must begin with a slash")
    if "*" in url[:-1]:
        yield field_errors.invalid(path, url, "may have a * only at its end")


def _resource_faults(path: str, entry: Object) -> Iterator[FieldError]:
    group = entry.get("group", "")
    if group not in ("", "*"):
        for message in dns1123_subdomain(group):
            yield field_errors.invalid(f"{path}.group", group, message)
    if entry.get("resourceNames") and not entry.get("resources"):
        why = "must be set together with resourceNames"
        yield field_errors.required(f"{path}.resources", why)
