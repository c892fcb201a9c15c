"""ValidatingAdmissionPolicies and match conditions."""

import asyncio
import contextvars
import subprocess
import sys
import time
from dataclasses import replace
from typing import Any

import pytest

from admission.policy.cel.library.authorizer_functions import AccessCheck
from admission.policy.expression import Activation, ExpressionError
from admission.policy.match_conditions import MatchConditions
from admission.policy.plugin import ValidatingAdmissionPolicy
from admission.policy.registration.configuration_source import POLICIES, POLICY_BINDINGS
from apis.group import GROUP
from apis.meta import trace
from apis.meta.encoding.codec import decode_json
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from quotaapi.apiserver.admission_sources.manifest_folder import ManifestSource
from quotaapi.apiserver.auth.interface import Decision
from tests.helpers.monitoring.metrics import bucket_bounds
from tests.helpers.objects.admission_configurations import a_config_map, a_policy, a_policy_binding, a_rule, an_object
from tests.helpers.objects.admission_examples import USER, creating, removing, updating
from tests.helpers.objects.builders import a_request, a_shoot
from tests.helpers.objects.policy_examples import HOSTILE, a_runtime, policy_plugin
from tests.helpers.server.process import ROOT

CONFIG_MAPS = {"apiVersion": "v1", "kind": "ConfigMap"}
ALL_PARAMS = {"selector": {}, "parameterNotFoundAction": "Deny"}


class ReadOnlyAuthorizer:
    def __init__(self) -> None:
        self.asked: list[tuple[str, AccessCheck]] = []

    async def authorize(self, user: UserInfo, check: AccessCheck) -> Decision:
        self.asked.append((user.name, check))
        if check.path == "/away":
            raise StatusError(503, "ServiceUnavailable", "no answer")
        return Decision(check.verb == "get", "read only")


async def denial(policy, *others, request=None, runtime=None, **binding) -> str | None:
    plugin = policy_plugin(policy, a_policy_binding(**binding), *others, runtime=runtime)
    try:
        await plugin.validate(request or creating(a_shoot()))
    except StatusError as error:
        return error.message.partition(" denied request: ")[2]
    return None


def named(**expressions: str) -> list[dict[str, str]]:
    return [{"name": name, "expression": text} for name, text in expressions.items()]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({}, "failed expression: false"),
        ({"message": " plain "}, "plain"),
        ({"message": "plain", "messageExpression": "'not ' + request.name"}, "not shoot"),
        *(
            ({"message": "plain", "messageExpression": text}, "plain")
            for text in ("object.nothing", "' '", r"'a\nb'", "1", "(", "authorizer.path('/').check('get').reason()")
        ),
    ],
)
async def test_the_first_denial_has_the_best_usable_message(fields, message) -> None:
    validations = [{"expression": "true"}, {"expression": "false", **fields}, {"expression": "1 > 2"}]
    assert await denial(a_policy(validations=validations, failurePolicy="Ignore")) == message


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"expression": "object.x"}, "expression 'object.x' resulted in error: no such key: x"),
        ({"expression": "'true'"}, "must evaluate to bool but got string"),
        ({"expression": "1 +"}, "compilation error: compilation failed: Syntax error at 1:3"),
        ({"expression": "params == null"}, "undeclared reference to 'params'"),
        ({"expression": "variables.a", "variables": named(a="variables.a")}, '"a" fails to compile'),
        ({"expression": "variables.a", "variables": named(a="object.x")}, '"a" fails to evaluate'),
        ({"matchConditions": named(a="true", b="object.x")}, "no such key: x"),
        ({"expression": "true", "auditAnnotations": [{"key": "k", "valueExpression": "1"}]}, "got int"),
    ],
)
async def test_errors_follow_the_failure_policy(fields, message) -> None:
    assert message in str(await denial(a_policy(**fields)))
    assert await denial(a_policy(**fields, failurePolicy="Ignore")) is None


def test_compile_errors_are_logged_for_policies_of_this_group(caplog) -> None:
    pods = {"resourceRules": [a_rule(apiGroups=[""], resources=["pods"])]}
    policy_plugin(a_policy("a", "typo"), a_policy("b", "other", matchConstraints=pods))
    assert "'typo' does not compile" in caplog.text
    assert "other" not in caplog.text


async def test_policy_binding_and_conditions_all_have_to_match() -> None:
    selector = {"namespaceSelector": {"matchLabels": {"tier": "trial"}}}
    namespace = an_object("v1", "Namespace", "garden-dev")
    namespace["metadata"]["labels"] = {"tier": "trial"}

    assert await denial(a_policy(), namespace, matchResources=selector)
    assert await denial(a_policy(), matchResources=selector) is None
    assert await denial(a_policy(), request=removing(a_shoot())) is None
    assert await denial(a_policy(matchConditions=named(a="object.x", b="false"))) is None
    assert await denial(a_policy(expression="true"), a_policy("unbound")) is None


async def test_a_policy_may_be_for_approvals_only() -> None:
    rule = a_rule(resources=["quotarequests/approval"], operations=["UPDATE"])
    approval = replace(updating(a_request(), a_request()), subresource="approval")

    assert await denial(a_policy(matchConstraints={"resourceRules": [rule]}), request=approval)


async def test_expressions_see_the_request() -> None:
    seen = "[object, oldObject.kind, request.operation, namespaceObject.metadata.name]"
    policy = a_policy(
        matchConstraints={"resourceRules": [a_rule(operations=["DELETE"])]},
        validations=[{"expression": "false", "messageExpression": f"'%s %s %s %s'.format({seen})"}],
    )
    assert await denial(policy, request=removing(a_shoot())) == "null Shoot DELETE garden-dev"


async def test_the_namespace_has_a_spec() -> None:
    policy = a_policy(expression="namespaceObject.spec.finalizers == ['kubernetes']")
    assert await denial(policy) is None


async def test_variables_are_evaluated_when_needed_and_once() -> None:
    doubling = {f"v{n + 1}": f"variables.v{n} + variables.v{n}" for n in range(30)}
    variables = named(unused=HOSTILE["a long range"], v0="1", **doubling)
    assert await denial(a_policy(expression=f"variables.v30 == {2**30}", variables=variables)) is None


@pytest.mark.parametrize(
    ("reference", "message"),
    [
        ({"name": "good"}, None),
        ({"selector": {}}, "failed expression: params.data.ok == 'yes'"),
        ({"selector": {}, "namespace": "other"}, None),
        ({"name": "absent", "parameterNotFoundAction": "Allow"}, None),
        (
            {"selector": {"matchLabels": {"a": "b"}}},
            "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction",
        ),
    ],
)
async def test_every_selected_parameter_has_to_admit(reference, message) -> None:
    policy = a_policy(expression="params.data.ok == 'yes'", paramKind=CONFIG_MAPS)
    params = [
        a_config_map("good", "garden-dev", ok="yes"),
        a_config_map("strict", "garden-dev", ok="no"),
        a_config_map("strict", "other", ok="yes"),
    ]
    reference = {"parameterNotFoundAction": "Deny", **reference}
    assert await denial(policy, *params, paramRef=reference) == message


async def test_missing_parameters_deny_whatever_the_actions() -> None:
    binding: Any = {"paramRef": ALL_PARAMS, "validationActions": ["Warn"]}
    assert await denial(a_policy(paramKind=CONFIG_MAPS), **binding)
    assert await denial(a_policy(paramKind=CONFIG_MAPS, failurePolicy="Ignore"), **binding) is None


async def test_warn_and_audit_admit_and_report() -> None:
    annotations = [{"key": "by", "valueExpression": "params.data.by"}, {"key": "none", "valueExpression": "null"}]
    policy = a_policy(expression="params.data.by == 'x'", paramKind=CONFIG_MAPS, auditAnnotations=annotations)
    params = [a_config_map(f"p{n}", "garden-dev", by=by) for n, by in enumerate("xyx")]
    request = creating(a_shoot())
    actions = ["Warn", "Audit"]
    context = contextvars.Context()
    noted = context.run(trace.begin, time.monotonic)
    noted.annotations = {}

    admission = denial(policy, *params, request=request, paramRef=ALL_PARAMS, validationActions=actions)
    assert await asyncio.get_running_loop().create_task(admission, context=context) is None

    message = "failed expression: params.data.by == 'x'"
    subject = "ValidatingAdmissionPolicy 'policy' with binding 'policy'"
    assert request.warnings == [f"Validation failed for {subject}: {message}"]
    failure = noted.annotations.pop("validation.policy.admission.k8s.io/validation_failure")
    assert decode_json(failure.encode()).value == [
        {
            "message": message,
            "policy": "policy",
            "binding": "policy",
            "expressionIndex": 0,
            "validationActions": actions,
        }
    ]
    assert noted.annotations == {"policy/by": "x, y"}


async def test_the_authorizer_is_asked_once_for_each_check() -> None:
    expressions = [
        "authorizer.requestResource.check('get').allowed()",
        "authorizer.requestResource.check('get').reason() == 'read only'",
        "!authorizer.serviceAccount('a', 'b').group('g').resource('r').check('use').allowed()",
        "[authorizer.path('/away').check('get')].all(d, d.errored() && !d.allowed())",
    ]
    policy = a_policy(validations=[{"expression": expression} for expression in expressions])
    authorizer = ReadOnlyAuthorizer()

    assert await denial(policy, runtime=a_runtime(authorizer)) is None
    assert [(user, c.group, c.resource, c.namespace, c.name) for user, c in authorizer.asked] == [
        (USER.name, "garden.sapcloud.io", "shoots", "garden-dev", "shoot"),
        ("system:serviceaccount:a:b", "g", "r", "", ""),
        (USER.name, "", "", "", ""),
    ]


async def test_requests_are_refused_until_the_configuration_is_known_and_usable(monkeypatch) -> None:
    source = ManifestSource()
    request = creating(a_shoot())
    publish: dict[str, Any] = {}
    monkeypatch.setattr(source, "follow", publish.__setitem__)
    plugin = ValidatingAdmissionPolicy(GROUP, source, source, a_runtime())

    publish[POLICIES]([a_policy(expression="true")])
    with pytest.raises(StatusError, match="not yet ready"):
        await plugin.validate(request)

    invalid = {"objectSelector": {"matchExpressions": [{"key": "a", "operator": "Like"}]}}
    publish[POLICY_BINDINGS]([a_policy_binding(matchResources=invalid)])
    with pytest.raises(StatusError, match="failed to configure binding"):
        await plugin.validate(request)

    publish[POLICY_BINDINGS]([a_policy_binding(paramRef=ALL_PARAMS)])
    await plugin.validate(request)

    publish[POLICIES]([a_policy(paramKind={"apiVersion": "a/v1", "kind": "Unknown"})])
    with pytest.raises(StatusError, match="failed to configure policy: failed to find resource"):
        await plugin.validate(request)


async def test_other_requests_run_between_many_parameters() -> None:
    policy = a_policy(expression="true", paramKind=CONFIG_MAPS)
    params = [a_config_map(f"p{n}", "garden-dev") for n in range(30)]
    had_a_turn = asyncio.Event()
    asyncio.get_running_loop().call_soon(had_a_turn.set)

    await denial(policy, *params, paramRef=ALL_PARAMS)

    assert had_a_turn.is_set()


async def test_a_false_condition_of_a_webhook_outweighs_errors(counted) -> None:
    labels = ("a.example.com", "webhook", "admit")

    async def hold(*texts: str) -> bool:
        conditions = MatchConditions([{"expression": text} for text in texts], labels)
        return await conditions.all_match(Activation(creating(a_shoot()), a_runtime()))

    assert await hold("request.name == 'shoot'", "authorizer.path('/').check('get').allowed()")
    assert not await hold("(", "false")
    with pytest.raises(ExpressionError, match=r"^\[compilation error.*, expression .*: x\]$"):
        await hold("(", "true", "object.x")

    name = "apiserver_admission_match_condition"
    assert counted.by_labels(f"{name}_evaluation_seconds_count") == {(*labels, "CREATE"): 3}
    assert counted(f"{name}_evaluation_errors_total") == 3
    assert counted(f"{name}_exclusions_total") == 1


def test_a_server_without_expressions_does_not_load_the_compiler() -> None:
    code = "import sys, quotaapi.quotaserver.server; assert not {'lark', 're2'} & set(sys.modules)"
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True)


async def test_the_durations_of_conditions_have_the_same_buckets_as_in_kube_apiserver() -> None:
    await denial(a_policy(matchConditions=named(a="false")))

    bounds = bucket_bounds("apiserver_admission_match_condition_evaluation_seconds")
    assert bounds == [0.001, 0.005, 0.01, 0.025, 0.1, 0.2, 0.25]
