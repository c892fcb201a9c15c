"""Kubernetes' CEL library for validating strings against named formats.

For example, `format.dns1123Label().validate(text)` returns `optional.none()` if the text is valid. Otherwise,
it returns an optional that contains a list of error messages.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import ClassVar, Final

from admission.policy.cel.datatypes import ABSENT, OptionalValue
from admission.policy.cel.evaluation import parsing
from admission.policy.cel.library.network_functions import parse_url
from admission.policy.cel.library.overloads import Overload, succeeds
from apis.meta.types import names
from apis.meta.types.times import parse_rfc3339
from apis.meta.values import valueclass

_Messages = Callable[[str], Sequence[str]]

_UUID: Final = re.compile(r"(?i)[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}")
_BASE64: Final = re.compile(r"(?ai)([a-z0-9+/]{4})*[a-z0-9+/]{2}(==|[a-z0-9+/][a-z0-9+/=])")


@valueclass
class _NamedFormat:
    type_name: ClassVar = "kubernetes.NamedFormat"
    name: str


def _dns1035_label(text: str) -> list[str]:
    if text[:1].isdigit():
        return ["a DNS-1035 label must start with an alphabetic character"]
    return names.dns1123_label(text)


def _prefix(rule: _Messages) -> _Messages:
    """Adapts a validation rule to name prefixes, which may end in a dash.

    If a prefix ends in a dash, the adapted rule ignores both the dash and the character before it.
    apimachinery does the same.
    """
    return lambda text: rule(f"{text[:-2]}a" if text[1:].endswith("-") else text)


def _rule(is_valid: Callable[[str], object], message: str) -> _Messages:
    return lambda text: [] if is_valid(text) else [message]


_FORMATS: Final[Mapping[str, _Messages]] = {
    "dns1123Label": names.dns1123_label,
    "dns1123Subdomain": names.dns1123_subdomain,
    "dns1035Label": _dns1035_label,
    "dns1123LabelPrefix": _prefix(names.dns1123_label),
    "dns1123SubdomainPrefix": _prefix(names.dns1123_subdomain),
    "dns1035LabelPrefix": _prefix(_dns1035_label),
    "qualifiedName": names.label_key,
    "labelValue": names.label_value,
    "uri": _rule(succeeds(parse_url), "invalid URI for request"),
    "uuid": _rule(_UUID.fullmatch, "does not match the UUID format"),
    "byte": _rule(_BASE64.fullmatch, "invalid base64"),
    "date": _rule(succeeds(lambda text: parse_rfc3339(f"{text}T00:00:00Z")), "invalid date"),
    "datetime": _rule(succeeds(parse_rfc3339), "invalid datetime"),
}


def _named(name: str) -> OptionalValue:
    return OptionalValue(_NamedFormat(name)) if name in _FORMATS else ABSENT


def _validate(named: _NamedFormat, text: str) -> OptionalValue:
    messages = _FORMATS[named.name](text)
    return OptionalValue(list(messages)) if messages else ABSENT


OVERLOADS: Final = (
    *(Overload(f"format.{name}", (), partial(_NamedFormat, name), 2) for name in _FORMATS),
    Overload("format.named", (str,), _named, 4),
    Overload(".validate", (_NamedFormat, str), _validate, lambda _, text: parsing(text)),
)
