"""Turns the API's errors and warnings into sentences for people. The page and the plugin show these instead.

The API's messages are those of Kubernetes, which are written for someone who has the manifest at hand: they have
field paths, regular expressions and the names of resources. Text that no rule knows is kept, since policies and
webhooks have their own words. Quoted text is the visitor's input, and is never reworded.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from apis.garden.v1beta1.refusal_causes import objections_of, shortages_of
from apis.group import GROUP
from apis.meta.values import Object
from quotaapi.console.calls import RequestFailed, WriteUnconfirmed

_AMOUNT: Final = "must be an amount such as 20, 0.5 or 200Gi"
_NAME: Final = "may have only lower-case letters, digits and “-”, with no “-” at either end"
_LABEL: Final = (
    "may have only letters, digits, “-”, “_” and “.”, with a letter or digit at each end"
)
_QUOTED: Final = r'"(?:[^"\\]|\\.)*+"'

_RULES: Final = tuple(
    (re.compile(pattern), replacement)
    for pattern, replacement in (
        # The subject of a Status, and refusals by RBAC.
        (rf'^[\w.]+(?: {_QUOTED})? is (?:forbidden|invalid): ', ""),
        (r'^User ".*?" cannot (\w+) resource "([\w/]+)" in API group "[\w.]*"', r"You need the right to \1 \2"),
        (r'^User ".*?" cannot ', "You may not "),
        (r" at the cluster scope", " in all namespaces"),
        (r"this needs the verb ", "this needs the right to "),
        (r"(right to \w+) on ", r"\1 "),
        (r"^\w+ cannot reference a (\w+) you are not allowed to read", r"You need the right to read this \1"),
        (r"^Operation cannot be fulfilled .*", "It was changed or replaced meanwhile. Read it and try again"),
        (rf"^(?:object is being deleted: )?[\w.]+ ({_QUOTED}) already exists", r"The name \1 is taken"),
        (rf"^namespaces ({_QUOTED}) not found", r"There is no namespace \1"),
        (rf"^[\w.]+ ({_QUOTED}) not found", r"\1 does not exist. It may have been deleted"),
        (r"^(?:404|the server could not find the requested).*", "The API server does not serve quotas"),
        (r"^.*cannot unmarshal \w+ into (?:Go struct field )?\S*?\b(\w++) of type.*", r"The value of \1 has the wrong type"),
        # Quotas and limit ranges.
        (r"quota ([^\s:]++): \S+\.machineType: Unsupported value: (\S+): supported values: ", r"the quota \1 does not allow the machine type \2, only "),
        (r"^Only one quota per scope .*", "The project has a quota of this scope on that account already. Edit that one, or unbind it first"),
        (r", but (?:limit|request) is ", ", but this has "),
        (r"\bautoScalerMin(?= \()", "the fewest machines"),
        (r"\bsecret binding\b", "binding"),
        # The kinds of field errors.
        (r"^Required value(?:: name or generateName is required)?$", "This is required"),
        (r"^(?:Required value|Forbidden|Too long|Too many: \d+): ", ""),
        (r"^Invalid value: .*? in body must be of type integer.*", "Enter a whole number"),
        (r"^Invalid value: .*? in body must be of type date-time.*", "Enter a date"),
        (r"^Invalid value: .*? in body must be of type .*", "This has the wrong type"),
        (r"^Invalid value: .*? in body should be at least 1 chars long", "This is required"),
        (rf"^Invalid value: ({_QUOTED}|[^:]*): (?:\S+ in body )?(?=must|should|a |quantities|unable|name part)", r"\1 "),
        (rf"^(?:Invalid value|Not found): ({_QUOTED}|[^:]*): ", r"\1: "),
        (r"^Unsupported value: (.*?): supported values: .*<class>.*", r"\1 is not a metric. Pick one, or use a name with a domain, such as example.com/licenses"),
        (r"^Unsupported value: (.*?): supported values: ", r"\1 is not offered. Choose from "),
        (r"^Duplicate value: (.*)", r"\1 is given twice"),
        (r"^Not found: (.*)", r"\1 does not exist"),
        # Syntax.
        (r"quantities must match the regular expression '[^']*'(?:: write .*? or h)?|unable to parse quantity's suffix", _AMOUNT),
        (r"a lowercase RFC 1123 .*?regex used for validation is '[^']*'\)", _NAME),
        (r"(?:a valid label |name part |must consist).*?regex used for validation is '[^']*'\)", _LABEL),
        (r"should match '[^']*Gi\$'", "must be a size such as 50Gi"),
        (r"should match '[^']*'", "does not have the expected form"),
        (r"(?:must|should) be greater than or equal to", "must be at least"),
        (r"(?:must|should) be less than or equal to", "must be at most"),
        (r"; create it first, or annotate the binding with .*", ". Check the name, or create it first"),
        (r"^quotas: ", ""),
        (rf"\b(\w+)\.{re.escape(GROUP)}\b(?!/)", r"\1"),
    )
)  # fmt: skip

_PATH: Final = re.compile(r"(?<![\w./-])(?:spec|metadata|status|secretRef)(?:\.\w+|\[[^\]\s]*\])++")
_EXCEPTION: Final = re.compile(r"\b[A-Z]\w*(?:Error|Exception)\b")
_WORDS: Final = {
    "shoot": "cluster",
    "shoots": "clusters",
    "quotaclaims": "claims",
    "quotarequest": "request",
    "quotarequests": "requests",
    "quotarequests/approval": "decisions about requests",
    "quotareviews": "reviews of clusters",
    "quotausages": "the usage of quotas",
    "appliedquotas": "the quotas that apply",
    "shootlimitrange": "limit range",
    "secretbinding": "binding",
    "crosssecretbinding": "binding",
    "privatesecretbinding": "binding",
    "secretbindings": "bindings",
    "crosssecretbindings": "bindings",
    "privatesecretbindings": "bindings",
}
_WORD: Final = re.compile(
    rf"{_QUOTED}?|(?<![\w./-])({'|'.join(_WORDS)})(?![\w/-]|\.\w)", re.IGNORECASE
)
_LABELS: Final = {
    "additionalLifetimeDays": "Days of lifetime",
    "autoScalerMax": "Most machines",
    "autoScalerMin": "Fewest machines",
    "clusterLifetimeDays": "Lifetime in days",
    "metrics": "Amounts",
    "namespaceSelector": "Labels",
    "quotaRef": "Quota",
    "secretBindingRef": "Binding",
    "secretRef": "Account",
    "until": "Last day",
}
_NAMING_FIELDS: Final = ("project", "metadata.namespace", "metadata.name", "secretRef.name")
_MAX_LENGTH: Final = 5000
"""Longer messages are cut, which also bounds the time for the rules."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A sentence about the field with the path `field`, or about the whole request if that is empty."""

    text: str
    field: str = ""

    def __str__(self) -> str:
        return f"{label_of(self.field)}: {self.text}" if self.field else self.text

    def concerns(self, path: str) -> bool:
        """Reports whether this is about the field with that path, or about a part of a selector or list in it."""
        is_whole = self.field.startswith((f"{path}.", f"{path}[")) and not path.endswith("metrics")
        return self.field == path or is_whole


def faults(error: RequestFailed, form: Mapping[str, str]) -> list[Fault]:
    """Returns what went wrong. `form` has the posted fields, to find the one that a Status without causes is about."""
    if isinstance(error, WriteUnconfirmed):
        return [Fault("The API server's answer was lost, so the change may have been stored.")]
    if error.status == 401:
        return [Fault("The API server does not accept your credentials.")]
    if error.status == 503:
        return [Fault(_outage(str(error)))]
    if found := [
        Fault(sentence(cause["message"]), cause.get("field", ""))
        for cause in error.causes
        if cause.get("message") and cause.get("reason", "FieldValue").startswith("FieldValue")
    ]:
        return found
    text = sentence(str(error))
    if text.startswith(("There is no namespace", "The name")):
        fields = ["metadata.name"] if text.startswith("The name") else _NAMING_FIELDS
        return [Fault(text, next((it for it in fields if f'"{form.get(it)}"' in text), ""))]
    return [Fault(text)]


def objections(review: Object) -> list[Fault]:
    """Returns the reasons in a QuotaReview's status other than limits and budgets, which callers show themselves."""
    reason, causes = review.get("reason", ""), review.get("causes", ())
    if shortages_of(causes):
        return [Fault(sentence(each)) for each in objections_of(causes)]
    return faults(RequestFailed(reason, 403, causes), {}) if reason else []


def sentence(message: str) -> str:
    """Rewords a message or warning of the API."""
    text = message[:_MAX_LENGTH]
    if (path := _PATH.match(text)) and text.startswith(": ", path.end()):
        return f"{label_of(path[0])}: {_reworded(text[path.end() + 2 :])}"
    text = _reworded(text)
    return text[0].upper() + text[1:] if re.match(r"[a-z]+[ ,]", text) else text


def worded(text: str) -> str:
    """Replaces the API's names of kinds with the page's words, such as "clusters" for shoots."""
    return _WORD.sub(lambda found: _WORDS[found[1].lower()] if found[1] else found[0], text)


def label_of(path: str) -> str:
    """Returns the words for a field's path: "gpu" for `spec.metrics[gpu]`, "Volume size" for `….volumeSize`."""
    if metric := re.search(r"(budget\.)?metrics\[(.*)\]$", path):
        return worded(metric[2]) + (" budget" if metric[1] else "")
    names = re.sub(r"\[[^\]]*\]", "", path).split(".")
    name = next((each for each in names if each in _LABELS), names[-1])
    label = _LABELS.get(name) or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).capitalize()
    group = re.search(r"workers\[(\d{1,9})\]\.", path)
    return f"{label} of worker group {int(group[1]) + 1}" if group else label


def _reworded(text: str) -> str:
    for pattern, replacement in _RULES:
        text = pattern.sub(replacement, text)
    # A refusal can hold errors about fields: "quota a/b: spec.x: Unsupported value: …".
    text = re.sub(r"(?:Invalid|Unsupported) value: |Forbidden: |(?<!\S)\S++ in body ", "", text)
    text = worded(_PATH.sub(lambda path: f"“{label_of(path[0])}”", text))
    return text if text.endswith((".", "?", "!")) else f"{text}."


def _outage(message: str) -> str:
    server, _, cause = message.partition(": ")
    if "certificate" in cause.lower():
        return f"There is no trusted connection to {server}. Check its certificate, and yours."
    if _EXCEPTION.search(cause):
        return f"The API server at {server} cannot be reached."
    return f"The API server at {server} cannot answer now: {_reworded(cause)}"
