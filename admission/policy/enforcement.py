"""Turns the results of evaluating policies into a denial, warnings, audit annotations and metrics."""

from admission.attributes import Attributes
from admission.policy.configuration import AdmissionPolicy, PolicyBinding, UnreadableParams
from admission.policy.validator import FailedCheck
from apis.meta import errors, metrics, trace
from apis.meta.encoding import codec

_LABELS = ("policy", "policy_binding", "error_type", "enforcement_action")
_CHECKS = metrics.counter(
    "apiserver_validating_admission_policy_check_total",
    "Number of policy expressions that evaluated to false or failed. The action is `allow` if the failure was ignored.",
    _LABELS,
    stability="BETA",
)
_CHECK_DURATION = metrics.histogram(
    "apiserver_validating_admission_policy_check_duration_seconds",
    "Time spent on policy expressions that evaluated to false or failed, in seconds.",
    _LABELS,
    buckets=(5e-07, 0.001, 0.01, 0.1, 1),
    stability="BETA",
)


class Enforcement:
    """Collects the results of all policies for one request, and enforces them."""

    def __init__(self, attributes: Attributes) -> None:
        self.attributes = attributes
        self._denial: tuple[str, str, str] | None = None
        self._annotations: dict[str, dict[str, None]] = {}

    def misconfigured(self, policy: AdmissionPolicy, binding: PolicyBinding | None, error: Exception) -> None:
        if not policy.ignores_errors:
            what = "policy" if binding is None else "binding"
            cause = error.CAUSE if isinstance(error, UnreadableParams) else ""
            self._deny(_subject(policy, binding), f"failed to configure {what}: {error}", "Invalid", cause)

    def failed(self, policy: AdmissionPolicy, binding: PolicyBinding, check: FailedCheck) -> None:
        subject = _subject(policy, binding)
        actions = binding.actions
        if check.error_type and policy.ignores_errors:
            actions = ["Allow"]
        elif check.index is None:
            actions = ["Deny"]
        # kube-apiserver also uses the label `invalid_error` for an expression that is false.
        error_type = check.error_type or "invalid_error"
        for action in actions:
            labels = policy.name, binding.name, error_type, action.lower()
            _CHECKS.labels(*labels).inc()
            _CHECK_DURATION.labels(*labels).observe(check.seconds)
        if "Deny" in actions:
            self._deny(subject, check.message, check.reason)
        if "Warn" in actions:
            self.attributes.warnings.append(f"Validation failed for {subject}: {check.message}")
        if "Audit" in actions:
            failure = {
                "message": check.message,
                "policy": policy.name,
                "binding": binding.name,
                "expressionIndex": check.index,
                "validationActions": actions,
            }
            key = "validation.policy.admission.k8s.io/validation_failure"
            trace.annotate(key, codec.encode([failure]).decode())

    def annotate(self, policy: AdmissionPolicy, key: str, value: str) -> None:
        """Records an audit annotation for the request.

        A policy may be evaluated for several bindings or parameter objects. If they produce different values
        for the same key, the values are joined with commas.
        """
        self._annotations.setdefault(f"{policy.name}/{key}", {})[value] = None

    def conclude(self) -> None:
        """Publishes the audit annotations, and then raises a StatusError if the request was denied.

        If there were several denials, the error reports the first one.
        """
        for key, values in self._annotations.items():
            trace.annotate(key, ", ".join(values))
        if self._denial is not None:
            raise errors.denied_by_policy(self.attributes.resource, self.attributes.name, *self._denial)

    def _deny(self, subject: str, message: str, reason: str, cause: str = "") -> None:
        self._denial = self._denial or (f"{subject} denied request: {message}", reason, cause)


def _subject(policy: AdmissionPolicy, binding: PolicyBinding | None) -> str:
    subject = f"ValidatingAdmissionPolicy '{policy.name}'"
    return subject if binding is None else f"{subject} with binding '{binding.name}'"
