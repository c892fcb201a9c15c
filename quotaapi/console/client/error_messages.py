"""Turns API errors into messages for the user, and finds the form field that each message is about.

The server's messages are shown unchanged, because many come from webhooks, policies or kube-apiserver. Where
this module uses its own wording, it relies only on the error's class, details and causes.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import aiohttp

from apis.garden.v1beta1.quotas.refusal_causes import ExhaustedBudget, notes_of, objections_of, shortages_of
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.text.display import with_full_stop
from quotaapi.console.text.names import metric_word
from quotaapi.console.text.shortages import shortage_text
from quotaapi.kube.errors import AlreadyExists, Conflict, KubeError, KubeUnavailable, NotFound, Unauthorized

_LABELS: Final = {
    "additionalLifetimeDays": "Days of lifetime",
    "autoScalerMax": "Maximum machines",
    "autoScalerMin": "Minimum machines",
    "clusterLifetimeDays": "Lifetime in days",
    "expirationTime": "Last day",
    "metrics": "Amounts",
    "namespaceSelector": "Labels",
    "parentRef": "Parent quota",
    "perHour": "Price",
    "quotaRef": "Quota",
    "secretBindingRef": "Binding",
    "secretRef": "Account",
    "whenSpent": "When it is spent",
}
_UNLABELLED: Final = ("quotas", "spec.metrics", "spec.budget", "spec.budget.metrics", "spec.namespaceSelector")
"""Paths that a form may have no single field for. Warnings about them name their subject themselves."""
_NAMESPACE_FIELDS: Final = ("bindToNamespace", "metadata.namespace")


@dataclass(frozen=True, slots=True)
class Fault:
    """An error message for the user.

    `field` is the path of the field that it's about. It is empty if the error is about the whole request.
    """

    text: str
    field: str = ""

    def __str__(self) -> str:
        return f"{label_of(self.field)}: {self.text}" if self.field else self.text

    @property
    def with_path(self) -> str:
        """The message prefixed with the field's path, as kubectl would print it.

        In contrast, `str()` prefixes the message with the label that the field has in the web UI.
        """
        return f"{self.field}: {self.text}" if self.field else self.text

    def concerns(self, path: str) -> bool:
        """Reports whether this error is about the field at `path`.

        If that field is a selector or a list, an error about one of its elements counts too.
        """
        is_whole = self.field.startswith((f"{path}.", f"{path}[")) and not path.endswith("metrics")
        return self.field == path or is_whole


def faults(error: KubeError, server: str, form: Mapping[str, str]) -> list[Fault]:
    """Converts an error from the API server at `server` into messages for the user.

    `form` contains the submitted form fields. Some errors mention a value but no field, for example a name
    that is already taken. The message is then attached to the form field that contains this value.
    """
    name = text_at(error.details, "name")
    if isinstance(error, Unauthorized):
        return [Fault(f"The API server at {server} does not accept your credentials.")]
    if isinstance(error, KubeUnavailable):
        return [Fault(f"The API server at {server} {_outage(error)}")]
    if isinstance(error, AlreadyExists) and name:
        field = "metadata.name" if form.get("metadata.name") == name else ""
        return [Fault(f'The name "{name}" is taken.', field)]
    if isinstance(error, Conflict) and name:
        return [Fault(f'"{name}" was changed or replaced in the meantime. Review it and try again.')]
    if isinstance(error, NotFound) and text_at(error.details, "kind") == "namespaces":
        field = next((path for path in _NAMESPACE_FIELDS if form.get(path) == name), "")
        return [Fault(f'There is no namespace "{name}".', field)]
    return field_faults(error.causes) or [Fault(error.message), *_spent_amounts(error.causes)]


def refusal_faults(error: KubeError) -> list[Fault]:
    """Describes a refusal by limits or budgets from its causes, for a page. Returns nothing for any other error.

    The refusal's own message has the format of a ResourceQuota's, and its advice is for kubectl.
    """
    if not (shortages := shortages_of(error.causes)):
        return []
    others = (*objections_of(error.causes), *notes_of(error.causes))
    sentences = [*map(shortage_text, shortages), *(text[:1].upper() + text[1:] for text in others)]
    return [Fault(with_full_stop(text)) for text in sentences]


def label_of(path: str) -> str:
    """Returns the form label for a field path.

    For example, the label is "gpu" for `spec.metrics[gpu]`, and "Volume size" for `….volumeSize`.
    """
    if metric := re.search(r"(budget\.)?metrics\[(.*)\]$", path):
        return metric_word(metric[2]) + (" budget" if metric[1] else "")
    names = re.sub(r"\[[^\]]*\]", "", path).split(".")
    name = next((segment for segment in names if segment in _LABELS), names[-1])
    label = _LABELS.get(name) or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).capitalize()
    if row := re.search(r"prices\[(\d{1,9})\](\.|$)", path):
        return f"{label if row[2] else 'Price'} in row {int(row[1]) + 1}"
    group = re.search(r"workers\[(\d{1,9})\]\.", path)
    return f"{label} of worker group {int(group[1]) + 1}" if group else label


def with_label(warning: str, path: str) -> str:
    """Puts the label of a field in front of a warning about it. `path` may be empty."""
    return str(Fault(warning, path)) if path and path not in _UNLABELLED else warning


def field_faults(causes: Sequence[Object]) -> list[Fault]:
    """Returns a Fault for each cause of a Status that is a field error.

    Long field paths are truncated, because a webhook can send any text. The API's word "Forbidden" is left out,
    because it reads like a missing permission.
    """
    return [
        Fault(text_at(cause, "message").removeprefix("Forbidden: "), text_at(cause, "field")[:1000])
        for cause in causes
        if text_at(cause, "message") and (text_at(cause, "reason") or "FieldValue").startswith("FieldValue")
    ]


def _spent_amounts(causes: Sequence[Object]) -> list[Fault]:
    """Returns the amounts of each spent budget, which a refusal's message leaves out."""
    return [
        Fault(f"The {metric_word(shortage.name)} budget of {shortage.quota} is at {shortage.amounts()}.")
        for shortage in shortages_of(causes)
        if isinstance(shortage, ExhaustedBudget)
    ]


def _outage(error: KubeUnavailable) -> str:
    cause = error.__cause__
    if isinstance(cause, aiohttp.ClientConnectorCertificateError):
        why = getattr(cause.certificate_error, "verify_message", "it cannot be verified")
        return f"has a certificate that is not trusted: {why}."
    if isinstance(cause, aiohttp.ClientSSLError):
        return "could not set up a trusted connection. Check its certificate and your own."
    if isinstance(cause, aiohttp.ClientConnectionError):
        return "cannot be reached."
    return f"cannot answer right now: {error.message}"
