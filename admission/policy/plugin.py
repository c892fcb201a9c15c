"""Applies ValidatingAdmissionPolicies, following k8s.io/apiserver/pkg/admission/plugin/policy/validating.

A policy is evaluated for each matching binding. If the binding selects several parameter objects, the policy
is evaluated once for each of them. Evaluation continues after a denial, so that every warning and audit
annotation is reported. The client gets the first denial.

If an expression is false, the binding's validationActions apply. Errors are ignored if the policy's
failurePolicy is Ignore. Otherwise, they are handled as follows:

* If an expression can't be evaluated, the validationActions apply as if it were false.
* If the parameters can't be found or an audit annotation fails, the request is denied regardless of the
  validationActions.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from admission.attributes import Attributes
from admission.policy.configuration import AdmissionPolicy, PolicyBinding, PolicyConfigurationError, UnknownParamKind
from admission.policy.enforcement import Enforcement
from admission.policy.expression import Runtime
from admission.policy.registration.configuration_source import (
    POLICIES,
    POLICY_BINDINGS,
    ConfigurationSource,
    Namespaces,
)
from admission.policy.registration.match_criteria import is_for_group
from admission.policy.validator import PolicyValidator
from apis.meta import errors
from apis.meta.values import Object


@dataclass(frozen=True, slots=True)
class _CompiledPolicy:
    policy: AdmissionPolicy
    validator: PolicyValidator


class ValidatingAdmissionPolicy:
    """The admission plugin that enforces policies.

    It refuses all requests until the policies and bindings are loaded.
    """

    def __init__(self, group: str, source: ConfigurationSource, namespaces: Namespaces, runtime: Runtime) -> None:
        self._group = group
        self._source = source
        self._namespaces = namespaces
        self._runtime = runtime
        self._policies: dict[str, _CompiledPolicy] | None = None
        self._bindings: dict[str, list[PolicyBinding]] | None = None
        source.follow(POLICIES, self._set_policies)
        source.follow(POLICY_BINDINGS, self._set_bindings)

    def _set_policies(self, objects: Sequence[Object]) -> None:
        self._policies = {
            obj["metadata"]["name"]: self._compile(AdmissionPolicy(obj))
            for obj in objects
            if is_for_group(self._group, obj["spec"]["matchConstraints"]["resourceRules"])
        }

    def _compile(self, policy: AdmissionPolicy) -> _CompiledPolicy:
        known = (self._policies or {}).get(policy.name)
        if known is not None and known.policy.spec == policy.spec:
            return known
        validator = PolicyValidator(policy.name, policy.spec, self._runtime)
        return _CompiledPolicy(policy, validator)

    def _set_bindings(self, objects: Sequence[Object]) -> None:
        self._bindings = {}
        for binding in map(PolicyBinding, objects):
            self._bindings.setdefault(binding.policy_name, []).append(binding)

    async def validate(self, attributes: Attributes) -> None:
        policies = self._policies
        bindings = self._bindings
        if policies is None or bindings is None:
            raise errors.forbidden(attributes.resource, attributes.name, "not yet ready to handle request")
        if not policies:
            return
        enforcement = Enforcement(attributes)
        for name, compiled in policies.items():
            try:
                if name in bindings and await compiled.policy.matches(attributes, self._namespaces):
                    for binding in bindings[name]:
                        await self._apply(compiled, binding, enforcement)
            except (PolicyConfigurationError, UnknownParamKind) as error:
                enforcement.misconfigured(compiled.policy, None, error)
        enforcement.conclude()

    async def _apply(self, compiled: _CompiledPolicy, binding: PolicyBinding, enforcement: Enforcement) -> None:
        policy = compiled.policy
        attributes = enforcement.attributes
        selected: Sequence[Object | None] = (None,)
        try:
            if not await binding.matches(attributes, self._namespaces):
                return
            if policy.param_kind is not None and binding.param_ref is not None:
                selected = await binding.param_ref.collect(self._source, policy.param_kind, attributes.namespace)
        except PolicyConfigurationError as error:
            enforcement.misconfigured(policy, binding, error)
            return
        namespace = None
        if compiled.validator.reads_namespace and attributes.namespace:
            namespace = await self._namespaces.namespace(attributes.namespace)
        for params in selected:
            if len(selected) > 1:  # Yield, as clients may control the number of parameter objects.
                await asyncio.sleep(0)
            failures, annotations = await compiled.validator.validate(attributes, params, namespace)
            for failure in failures:
                enforcement.failed(policy, binding, failure)
            for key, value in annotations.items():
                enforcement.annotate(policy, key, value)
