"""Sets up the ValidatingAdmissionPolicy plugin without a server, and lists CEL expressions that try to overload it."""

import random

from admission.policy.expression import COST_LIMIT, AccessChecker, Runtime
from admission.policy.plugin import ValidatingAdmissionPolicy
from apis.garden.v1beta1.register import RESOURCES
from apis.group import GROUP
from apis.meta.encoding.codec import encode
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.manifest_folder import ManifestSource
from quotaapi.apiserver.admission_sources.manifests import parse_manifests
from quotaapi.apiserver.auth.stand_alone import AllowAuthenticated
from quotaapi.apiserver.offload import ThreadOffload
from tests.helpers.objects.builders import a_shoot


def a_runtime(authorizer: AccessChecker | None = None, cost_limit: int = COST_LIMIT) -> Runtime:
    return Runtime(authorizer or AllowAuthenticated(), ThreadOffload(), cost_limit)


def policy_plugin(*objects: Object, runtime: Runtime | None = None) -> ValidatingAdmissionPolicy:
    source = ManifestSource()
    source.replace(parse_manifests({f"{n}.json": encode(obj) for n, obj in enumerate(objects)}, RESOURCES))
    return ValidatingAdmissionPolicy(GROUP, source, source, runtime or a_runtime())


def a_large_shoot() -> Object:
    """Returns a Shoot with the large extra fields that the expressions in `HOSTILE` read."""
    return a_shoot() | {
        "numbers": list(range(100_000)),
        "keys": {f"key-{n}": n for n in range(10_000)},
        "text": "a" * 1_000_000,
        "noise": "".join(random.Random(0).choices("ab", k=2500)),
    }


def repeated(expression: str) -> str:
    return f"object.numbers.map(n, {expression}) == []"


_TREE = "[[1]]" + ".map(x, [x, x])" * 40

HOSTILE = {
    "nested comprehensions": "object.numbers.all(a, object.numbers.all(b, a + b >= 0))",
    "empty comprehensions": repeated("[].all(x, true)"),
    "absorbed errors": "object.numbers.exists(n, object.a.b.c.d || 1 / 0 == 1)",
    "absorbed type errors": "object.numbers.exists(n, n < 'a')",
    "doubling strings": "['ab']" + ".map(x, x + x)" * 40 + " == []",
    "copying wide strings": f"['😀' + object.noise].all(s, {repeated('s + s')})",
    "replacing in wide strings": repeated("object.noise.replace('a', '😀', 1)"),
    "joining wide strings": repeated("[object.noise, '😀'].join()"),
    "splitting wide strings": repeated(f"'{'😀' * 500}'.split('')"),
    "many ranges": repeated("lists.range(5000)"),
    "many maps": repeated("{n: {n: {n: {}}}}"),
    "doubling lists": "[[1]]" + ".map(x, x + x)" * 40 + " == []",
    "squaring strings": "['aaaa']" + ".map(x, x.replace('a', x))" * 8 + " == []",
    "joining": "lists.range(500).map(n, object.text).join() == ''",
    "comparing a shared tree": f"{_TREE} == {_TREE}",
    "flattening a shared tree": f"{_TREE}.flatten(99) == []",
    "formatting a shared tree": f"'%s'.format({_TREE}) == ''",
    "a long range": "lists.range(9223372036854775807) == []",
    "comparing large maps": repeated("object.keys == object.keys"),
    "searching a large list": "-1 in object.numbers",
    "searching a large text": "object.text.lastIndexOf(object.noise) > 0",
    "splitting": repeated("object.noise.split('')"),
    "sorting": repeated("object.noise.split('').sort()"),
    "distinct": "object.numbers.distinct() == []",
    "sets": "sets.equivalent(object.numbers, object.numbers)",
    "a backtracking pattern": repeated("object.noise.matches('^([ab]+)+c')"),
    "a pattern with many states": repeated("object.noise.matches('[ab]*a[ab]{60}c')"),
    "many matches": repeated("object.noise.findAll('[ab]*c|a')"),
    "computed patterns": repeated("''.matches('a{0,400}' + string(n))"),
    "computed classes": r"object.numbers.exists(n, ''.matches(r'(?i)\pL{900}' + string(n)))",
    "quantities": repeated("quantity(string(n) + 'e300')"),
    "addresses": repeated("cidr('::/0').containsIP('::1')"),
    "URLs": repeated("url('https://a/?b=' + string(n)).getQuery()"),
    "access checks": repeated("authorizer.path(string(n)).check('get')"),
}
