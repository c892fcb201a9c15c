"""The verifier accepts generated states with recomputed ledgers, and finds every wrong ledger."""

import itertools
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace

from hypothesis import assume, given
from hypothesis import strategies as st

from admission.quota.model.selection import Selection
from apis.garden.storage_keys import binding_ledger_key, namespace_ledger_key, object_key, quota_references_key
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.meta.storage.record import Header, Record, encode_body
from apis.meta.values import Object
from quotaapi.cli.verify.stored_objects import Change, LedgerViolation
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.objects.builders import a_binding, a_quota, a_shoot, an_object

QUOTA_NAMESPACE = "garden-trial"
NAMESPACES = ("garden-a", "garden-b")
QUOTAS = ("q1", "q2", "q3")
BINDINGS = ("b1", "b2")
METRICS = ("cpu", "cpus", "loadbalancers", "disk.standard", "storage.standard", "shoots")
CHARGED = ("cpu", "loadbalancer", "storage.standard")
NO_DAYS = {"at": 0, "today": {}}


@dataclass(frozen=True)
class Objects:
    """Quotas by name, bindings by (namespace, name), shoots by (namespace, name)."""

    quotas: Mapping[str, tuple[str, frozenset[str]]]
    bindings: Mapping[tuple[str, str], frozenset[str]]
    shoots: Mapping[tuple[str, str], tuple[str, Mapping[str, int]]]


Values = dict[str, tuple[bytes, Header]]
"""Key -> body and header."""


def total(charges: list[Mapping[str, int]]) -> dict[str, int]:
    return dict(sum((Counter(c) for c in charges), Counter()))


def texts(sums: Mapping[str, int]) -> dict[str, str]:
    return {metric: str(value) for metric, value in sums.items() if value}


def used(metrics: frozenset[str], sums: Mapping[str, int]) -> dict[str, str]:
    return {name: str(sums.get(canonical_metric(name) or "", 0)) for name in metrics}


def charges_of(objects: Objects, quota: str, namespace: str = "") -> list[Mapping[str, int]]:
    return [
        charge
        for (where, _), (binding, charge) in objects.shoots.items()
        if quota in objects.bindings[where, binding] and namespace in ("", where)
    ]


def render(objects: Objects) -> Values:
    """All records of a state, with exact ledgers."""
    found: Values = {}

    def put(key: str, obj: Object, header: Header) -> None:
        found[key] = (encode_body(obj), header)

    for name, (scope, metrics) in objects.quotas.items():
        key = object_key("quotas", QUOTA_NAMESPACE, name)
        hard = dict.fromkeys(sorted(metrics), "100")
        quota = a_quota(name=name, scope=scope, metrics=hard) | {}
        quota["spec"]["metrics"] = hard
        header = Header()
        if scope == "secret":
            sums = total(charges_of(objects, name))
            quota["status"] = {"hard": hard, "used": used(metrics, sums)}
            header = Header(charge=texts(sums))
        put(key, quota, header)
        for namespace in NAMESPACES:
            charges = charges_of(objects, name, namespace)
            if charges:
                usage = render_usage(name, namespace, scope, hard, total(charges))
                put(*usage, Header(charge=texts(total(charges))))
        count = sum(name in names for names in objects.bindings.values())
        if count:
            found[quota_references_key(QUOTA_NAMESPACE, name)] = (b"{}", Header(count=count))
    for (namespace, name), names in objects.bindings.items():
        key = object_key("crosssecretbindings", namespace, name)
        put(key, a_binding(name=name, namespace=namespace, quotas=sorted(names)), Header())
        charges = [c for (ns, _), (b, c) in objects.shoots.items() if (ns, b) == (namespace, name)]
        if charges:
            ledger = binding_ledger_key("crosssecretbindings", namespace, name)
            found[ledger] = (b"{}", Header(charge=texts(total(charges)), count=len(charges)))
    for (namespace, name), (binding, charge) in objects.shoots.items():
        shoot = a_shoot(name=name, namespace=namespace, binding=binding)
        put(object_key("shoots", namespace, name), shoot, Header(charge=texts(charge)))
    return found | render_namespace_ledgers(objects)


def render_namespace_ledgers(objects: Objects) -> Values:
    found: Values = {}
    for namespace in NAMESPACES:
        if charges := [c for (ns, _), (_, c) in objects.shoots.items() if ns == namespace]:
            header = Header(charge=texts(total(charges)), count=len(charges), books=NO_DAYS)
            found[namespace_ledger_key(namespace)] = (Selection(namespace).body, header)
    return found


def render_usage(
    quota: str, namespace: str, scope: str, hard: Mapping[str, str], sums: Mapping[str, int]
) -> tuple[str, Object]:
    name = f"{QUOTA_NAMESPACE}.{quota}"
    status: Object = {"used": used(frozenset(hard), sums)}
    if scope == "project":
        status["hard"] = dict(hard)
    spec = {"quotaRef": {"namespace": QUOTA_NAMESPACE, "name": quota}, "scope": scope}
    usage = an_object("QuotaUsage", name=name, namespace=namespace, spec=spec, status=status)
    return object_key("quotausages", namespace, name), usage


def records(values: Values, revision: int) -> list[Record]:
    return [
        Record(key, revision, position, body, header)
        for position, (key, (body, header)) in enumerate(sorted(values.items()))
    ]


def changes(old: Values, new: Values, revision: int) -> list[Change]:
    moved = {key: value for key, value in new.items() if old.get(key) != value}
    removed: list[Change] = [(key, None) for key in old.keys() - new.keys()]
    return removed + [(record.key, record) for record in records(moved, revision)]


@st.composite
def object_sets(draw: st.DrawFn) -> Objects:
    metrics = st.frozensets(st.sampled_from(METRICS), min_size=1).filter(
        lambda names: len({canonical_metric(name) for name in names}) == len(names)
    )
    scopes = dict(zip(QUOTAS, ("secret", "project", "secret"), strict=True))
    existing = draw(st.frozensets(st.sampled_from(QUOTAS)))
    quotas = {name: (scopes[name], draw(metrics)) for name in sorted(existing)}
    bindings = {}
    for namespace in NAMESPACES:
        for name in draw(st.frozensets(st.sampled_from(BINDINGS))):
            named = st.frozensets(st.sampled_from(sorted(quotas))) if quotas else st.just(frozenset())
            bindings[namespace, name] = draw(named)
    shoots = {}
    charge = st.dictionaries(st.sampled_from(CHARGED), st.integers(1, 9)).map(lambda drawn: drawn | {"shoots": 1})
    for namespace, binding in sorted(bindings):
        for name in draw(st.frozensets(st.sampled_from(("s1", "s2", "s3")))):
            shoots[namespace, f"{binding}-{name}"] = (binding, draw(charge))
    return Objects(quotas, bindings, shoots)


def verify(*states: Values) -> list[LedgerViolation]:
    """The violations at the last state of a history."""
    verifier = Verifier()
    found = verifier.load(1, records(states[0], 1))
    for revision, (old, new) in enumerate(itertools.pairwise(states), start=2):
        found = verifier.apply(revision, changes(old, new, revision))
    return found


@given(st.lists(object_sets(), min_size=1, max_size=5))
def test_exact_ledgers_cause_no_violations(history: list[Objects]) -> None:
    verifier = Verifier()
    states = [render(objects) for objects in history]

    found = verifier.load(1, records(states[0], 1))
    for revision, (old, new) in enumerate(itertools.pairwise(states), start=2):
        found += verifier.apply(revision, changes(old, new, revision))

    assert found == []


@given(object_sets(), object_sets(), st.data())
def test_a_ledger_that_was_not_updated_is_found(before: Objects, after: Objects, data: st.DataObject) -> None:
    old = render(before)
    new = render(after)
    ledgers = [key for key in accounts(old) | accounts(new) if charged(old, key) != charged(new, key)]
    assume(ledgers)
    forgotten = data.draw(st.sampled_from(sorted(ledgers)))
    if forgotten in old:
        new[forgotten] = old[forgotten]
    else:
        del new[forgotten]

    assert verify(old, new) != []


@given(object_sets(), object_sets(), st.sampled_from(["metric", "count", "shown"]), st.data())
def test_a_ledger_with_a_wrong_value_is_found(before: Objects, after: Objects, how: str, data: st.DataObject) -> None:
    old = render(before)
    new = render(after)
    corrupted = {key: value for key in new if (value := corrupt(new[key], how)) is not None}
    # A shoot's own charge is not checked. Only the sums of charges can be wrong.
    candidates = sorted(corrupted.keys() & accounts(new))
    assume(candidates)
    key = data.draw(st.sampled_from(candidates))
    new[key] = corrupted[key]

    assert verify(old, new) != []


@given(object_sets(), object_sets(), st.data())
def test_a_dangling_reference_is_found(before: Objects, after: Objects, data: st.DataObject) -> None:
    old = render(before)
    new = render(after)
    named = {key for key in new if "/quotas/" in key or "bindings/" in key}
    in_use = sorted(key for key in named - accounts_only(new) if is_in_use(after, key))
    assume(in_use)
    del new[data.draw(st.sampled_from(in_use))]

    assert verify(old, new) != []


@given(object_sets(), object_sets())
def test_the_result_does_not_depend_on_the_order_of_changes_in_a_revision(before: Objects, after: Objects) -> None:
    old = render(before)
    new = render(after)
    verifier = Verifier()
    verifier.load(1, records(old, 1))

    assert verifier.apply(2, list(reversed(changes(old, new, 2)))) == []


def accounts_only(values: Values) -> set[str]:
    return {key for key in values if key.startswith(".ledger/") or "/quotausages/" in key}


def accounts(values: Values) -> set[str]:
    """The keys of ledgers that have a sum or a count."""
    secret = {key for key, (_, header) in values.items() if "/quotas/" in key and header.charge}
    return accounts_only(values) | {key for key in secret if not key.startswith(".ledger/")}


def charged(values: Values, key: str) -> tuple[object, object]:
    _, header = values.get(key, (b"", Header()))
    return (dict(header.charge or {}), header.count)


def corrupt(value: tuple[bytes, Header], how: str) -> tuple[bytes, Header] | None:
    body, header = value
    if how == "metric" and header.charge:
        metric = sorted(header.charge)[0]
        charge = dict(header.charge) | {metric: str(int(header.charge[metric]) + 1)}
        return body, replace(header, charge=charge)
    if how == "count" and header.count:
        return body, replace(header, count=header.count + 1)
    if how == "shown" and b'"used":{"' in body:
        start = body.index(b'":"', body.index(b'"used":{"')) + 3
        return body[:start] + b"7" + body[start:], header
    return None


def is_in_use(objects: Objects, key: str) -> bool:
    _, resource, namespace, name = key.split("/")
    if resource == "quotas":
        return any(name in names for names in objects.bindings.values())
    return any((ns, b) == (namespace, name) for (ns, _), (b, _) in objects.shoots.items())
