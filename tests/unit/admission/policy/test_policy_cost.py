"""The cost limit of expressions: what fits within it, what it stops, and which work leaves the event loop."""

import tracemalloc
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from admission.attributes import Attributes
from admission.policy.expression import AUTHORIZER, REQUEST, Activation, Expression, ExpressionError, Runtime
from admission.policy.plugin import ValidatingAdmissionPolicy
from admission.policy.registration.configuration_source import VALIDATING_WEBHOOKS
from apis.garden.v1beta1.gardener.workers import MAX_WORKERS
from apis.garden.v1beta1.register import RESOURCES
from apis.group import GROUP
from apis.meta.encoding.codec import encode
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.manifest_folder import FolderContent, ManifestSource
from quotaapi.apiserver.admission_sources.manifests import parse_manifests
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.webhooks.configured import ConfiguredWebhooks
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.admission_examples import creating, updating
from tests.helpers.objects.builders import a_shoot, a_worker
from tests.helpers.objects.policy_examples import HOSTILE, a_large_shoot, a_runtime, policy_plugin
from tests.helpers.server.process import ROOT

LOW_LIMIT = 100_000
"""A limit that is reached quickly, but only in a thread."""

WORKERS = "object.spec.cloud.aws.workers"
NO_KEYS = (
    "object.metadata.?annotations.orValue({}).all(k, v, !v.matches('(AKIA|ASIA)[A-Z0-9]{16}|ghp_[A-Za-z0-9]{36}'))"
)
SMALL_VOLUMES = f"{WORKERS}.all(w, quantity(w.volumeSize).isLessThan(quantity('1Ti')))"
UNIQUE_NAMES = f"{WORKERS}.all(a, {WORKERS}.exists_one(b, a.name == b.name))"


class CountedThreads(ThreadOffload):
    calls = 0

    async def run(self, size: int, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        self.calls += 1
        return await super().run(size, function, *args, **kwargs)


def with_groups(count: int, **last: Any) -> Object:
    workers = [a_worker(name=f"group-{n:014}") for n in range(count - 1)]
    return a_shoot(workers=[*workers, a_worker(**last)])


async def validate(shoot: Object, *texts: str, runtime: Runtime | None = None, **fields: Any) -> None:
    policy = a_policy(validations=[{"expression": text} for text in texts], **fields)
    await policy_plugin(policy, a_policy_binding(), runtime=runtime).validate(creating(shoot))


async def test_a_policy_searches_an_applied_shoot_of_17_kb_for_keys() -> None:
    def applied(shoot: Object) -> Object:
        text = encode(shoot).decode()
        assert len(text) > 17_000
        shoot["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": text}
        return shoot

    await validate(applied(with_groups(140)), NO_KEYS)
    with pytest.raises(StatusError, match="failed expression"):
        await validate(applied(with_groups(140, machine="AKIA" + "X" * 16)), NO_KEYS)


async def test_a_policy_checks_the_volumes_of_as_many_groups_as_a_shoot_can_have() -> None:
    await validate(with_groups(MAX_WORKERS), SMALL_VOLUMES)
    with pytest.raises(StatusError, match="failed expression"):
        await validate(with_groups(MAX_WORKERS, size="2000Gi"), SMALL_VOLUMES)


async def test_a_policy_compares_all_pairs_of_360_names() -> None:
    await validate(with_groups(360), UNIQUE_NAMES)


async def test_the_example_policy_handles_as_many_groups_as_a_shoot_can_have() -> None:
    source = ManifestSource()
    source.replace(FolderContent.read(ROOT / "hack/examples/admission").parse(RESOURCES))
    plugin = ValidatingAdmissionPolicy(GROUP, source, source, a_runtime())
    released, held = (with_groups(MAX_WORKERS, maximum=4) for _ in range(2))
    held["metadata"]["finalizers"] = ["example.com/hold"]

    await plugin.validate(creating(with_groups(MAX_WORKERS)))
    await plugin.validate(updating(released, held))
    with pytest.raises(StatusError, match=r"more than 3 machines in: worker$"):
        await plugin.validate(updating(released, with_groups(MAX_WORKERS)))


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("items.all(i, i.size <= 10)", 240_000),
        ("items.all(i, quantity(i.disk).isLessThan(quantity('1Ti')))", 9000),
        ("items.all(i, i.name.matches('^[a-z][-a-z0-9]*$'))", 18_000),
        ("items.all(i, authorizer.path(i.name).check('get').reason() != 'x')", 15),
        ("!object.text.matches('(AKIA|ASIA)[A-Z0-9]{16}|ghp_[A-Za-z0-9]{36}')", 0),
    ],
)
async def test_the_documented_work_is_within_the_cost_limit(text, count) -> None:
    items = [{"name": f"n{n:019}", "size": 1, "disk": "20Gi"} for n in range(count)]
    shoot = a_shoot() | {"items": items, "text": "a" * 128 * 1024}
    await validate(shoot, text.replace("items", "object.items"))


@pytest.mark.parametrize(
    ("texts", "calls"),
    [
        (["object.metadata.name != ''"] * 30, 0),
        (["authorizer.path('/').check('get').allowed()"], 0),
        ([SMALL_VOLUMES, "object.metadata.name != ''"], 1),
        ([f"{WORKERS}.all(w, w.autoScalerMax < 9)"] * 12, 3),
    ],
    ids=["cheap", "access check", "expensive", "expensive together"],
)
async def test_only_expensive_work_leaves_the_event_loop(texts, calls) -> None:
    threads = CountedThreads()
    await validate(with_groups(MAX_WORKERS), *texts, runtime=replace(a_runtime(), threads=threads))
    assert threads.calls == calls


async def test_an_expression_in_a_thread_can_use_variables_and_the_authorizer() -> None:
    variables = [{"name": "small", "expression": SMALL_VOLUMES}]
    text = "variables.small && authorizer.path('/').check('get').allowed()"
    await validate(with_groups(200), text, variables=variables)


@pytest.mark.parametrize(("groups", "calls"), [(1, 0), (760, 1)])
async def test_an_expensive_match_condition_of_a_webhook_runs_in_a_thread(groups, calls) -> None:
    webhook = {
        "name": "a.example.com",
        "clientConfig": {"url": "https://example.com"},
        "rules": [a_rule()],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "matchConditions": [{"name": "small", "expression": SMALL_VOLUMES}],
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": VALIDATING_WEBHOOKS,
        "metadata": {"name": "a"},
        "webhooks": [webhook],
    }
    source = ManifestSource()
    threads = CountedThreads()
    source.replace(parse_manifests({"a.json": encode(configuration)}, RESOURCES))
    runtime = replace(a_runtime(), threads=threads)
    webhooks = ConfiguredWebhooks(GROUP, VALIDATING_WEBHOOKS, source, source, runtime)

    assert await webhooks.matches(webhooks.all()[0], creating(with_groups(groups)))
    assert threads.calls == calls


@pytest.fixture(scope="module")
def large() -> Attributes:
    return creating(a_large_shoot())


@pytest.mark.parametrize("text", HOSTILE.values(), ids=list(HOSTILE))
async def test_a_hostile_expression_is_cancelled_within_50_bytes_per_unit(text, large) -> None:
    expression = Expression(text, {**REQUEST, **AUTHORIZER})
    activation = Activation(large, a_runtime(cost_limit=LOW_LIMIT))
    tracemalloc.start()
    try:
        with pytest.raises(ExpressionError, match="cost limit exceeded"):
            await activation.evaluate(expression, bool)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 50 * LOW_LIMIT


async def test_an_expression_over_the_limit_fails_by_the_failure_policy() -> None:
    with pytest.raises(StatusError, match="cost limit exceeded"):
        await validate(a_shoot(), "lists.range(2000000) != []")
    await validate(a_shoot(), "lists.range(2000000) == []", failurePolicy="Ignore")


async def test_a_computed_pattern_has_a_lower_limit_of_its_own() -> None:
    with pytest.raises(StatusError, match="cost limit exceeded"):
        await validate(a_shoot() | {"pattern": r"\pL" * 10}, "''.matches(object.pattern)")


async def test_the_expressions_of_a_policy_share_a_budget() -> None:
    text = "lists.range(1000).all(n, n >= 0)"
    runtime = a_runtime(cost_limit=LOW_LIMIT)
    await validate(a_shoot(), text, runtime=runtime)
    with pytest.raises(StatusError, match="out of cost budget"):
        await validate(a_shoot(), *[text] * 40, runtime=runtime)
