"""Reads ValidatingAdmissionPolicies and their bindings from objects that have passed schema validation."""

from collections.abc import Callable
from typing import Final

from admission.attributes import Attributes
from admission.policy.registration.configuration_source import ConfigurationSource, Namespaces, ParamKind
from admission.policy.registration.match_criteria import MatchCriteria
from apis.meta.errors import StatusError
from apis.meta.types.selectors import LabelSelector
from apis.meta.values import Object


class PolicyConfigurationError(Exception):
    """Raised when a policy or binding can't be applied to a request."""


class UnreadableParams(PolicyConfigurationError):
    """Raised when this server can't read a policy's parameters. The denial's cause then has the reason `CAUSE`."""

    CAUSE: Final = "UnreadableParams"


class UnknownParamKind(Exception):
    """Raised when a policy's `paramKind` doesn't exist.

    This is detected while applying a binding, but it is reported as an error in the policy.
    """


class _Matching:
    """The base class of policies and bindings, which both have a name, a spec and match criteria."""

    def __init__(self, obj: Object, field: str, read_criteria: Callable[[Object], MatchCriteria]) -> None:
        self.name: str = obj["metadata"]["name"]
        self.spec: Object = obj["spec"]
        self._problem = ""
        match = self.spec.get(field) or {}
        try:
            self.criteria = read_criteria(match)
        except ValueError as error:
            # With an invalid selector, the failurePolicy applies to every request that the rules match.
            self._problem = str(error)
            rules = {**match, "namespaceSelector": None, "objectSelector": None}
            self.criteria = read_criteria(rules)

    async def matches(self, attributes: Attributes, namespaces: Namespaces) -> bool:
        """Returns whether the policy or binding applies to the request.

        Raises PolicyConfigurationError if that can't be determined.
        """
        if not self.criteria.matches(attributes):
            return False
        if self.criteria.needs_namespace(attributes):
            try:
                namespace = await namespaces.namespace(attributes.namespace)
            except StatusError as error:
                raise PolicyConfigurationError(error.message) from error
            if namespace is None:
                raise PolicyConfigurationError(f'namespaces "{attributes.namespace}" not found')
            if not self.criteria.matches_namespace(namespace):
                return False
        if self._problem:
            raise PolicyConfigurationError(self._problem)
        return True


class AdmissionPolicy(_Matching):
    def __init__(self, obj: Object) -> None:
        super().__init__(obj, "matchConstraints", MatchCriteria.of_match_resources)
        self.ignores_errors = self.spec.get("failurePolicy") == "Ignore"
        kind = self.spec.get("paramKind")
        self.param_kind = ParamKind(kind["apiVersion"], kind["kind"]) if kind else None


class PolicyBinding(_Matching):
    def __init__(self, obj: Object) -> None:
        super().__init__(obj, "matchResources", MatchCriteria.of_binding)
        self.policy_name: str = self.spec["policyName"]
        self.actions: list[str] = self.spec["validationActions"]
        try:
            self.param_ref = ParamRef(self.spec["paramRef"]) if self.spec.get("paramRef") else None
        except ValueError as error:
            self.param_ref = None
            self._problem = str(error)


class ParamRef:
    def __init__(self, fields: Object) -> None:
        """Reads a binding's `paramRef`. Raises ValueError for an invalid selector."""
        self._name = fields.get("name")
        self._namespace = fields.get("namespace")
        self._selector = LabelSelector.of_object(fields.get("selector") or {})
        self._required = fields.get("parameterNotFoundAction") != "Allow"

    async def collect(self, source: ConfigurationSource, kind: ParamKind, request_namespace: str) -> list[Object]:
        """Returns the parameter objects that this `paramRef` selects, sorted by name.

        Raises PolicyConfigurationError or UnknownParamKind if they can't be obtained.
        """
        namespace = self._namespace or request_namespace
        try:
            params = await source.params(kind, namespace)
        except StatusError as error:
            if error.reason == "NotFound":
                raise UnknownParamKind(error.message) from error
            raise UnreadableParams(error.message) from error
        if params.namespaced and not namespace:
            raise PolicyConfigurationError(
                "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"
            )
        if self._namespace and not params.namespaced:
            raise PolicyConfigurationError("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")
        found = [obj for obj in params.objects if self._selects(obj["metadata"])]
        if self._required and not found:
            raise PolicyConfigurationError("no params found for policy binding with `Deny` parameterNotFoundAction")
        return sorted(found, key=lambda obj: obj["metadata"]["name"])

    def _selects(self, metadata: Object) -> bool:
        if self._name:
            return bool(metadata["name"] == self._name)
        return self._selector.matches(metadata.get("labels") or {})
