"""A usage may exceed its limit if the limit was lowered, but it must not grow then."""

import pytest

from admission.quota.model.selection import Selection
from apis.garden.storage_keys import binding_ledger_key, namespace_ledger_key, object_key, quota_references_key
from apis.meta.storage.record import Header, Record, encode_body
from apis.meta.values import Object
from quotaapi.cli.verify.stored_objects import Change, LedgerViolation
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.facts import mentions, numbers_in
from tests.helpers.objects.builders import a_binding, a_quota, a_shoot, a_worker, an_object

BINDING = ("crosssecretbindings", "garden-dev", "binding")


def stored(revision: int, key: str, obj: Object, **header: object) -> Change:
    body = encode_body(obj) if obj else b"{}"
    return key, Record(key, revision, 0, body, Header(**header))  # type: ignore[arg-type]


def at(revision: int, *, limit: int, used: int, machines: int = 0, more: int = 0) -> list[Change]:
    """A shoot charged `used` cpus, another charged `more` if any, and ledgers that agree with them.

    `machines`: what the first one demands, by default as many as cpus.
    """
    shoots = [(name, cpus) for name, cpus in (("shoot", used), ("other", more)) if cpus]
    charge = {"cpu": str(used + more)}
    hard = {"cpu": str(limit)}
    share = (used + more) / limit
    reason = "Exhausted" if share >= 1 else "NearLimit" if share >= 0.8 else ""
    conditions = [{"type": "NearLimit", "status": "True", "reason": reason}] if reason else []
    status = {"hard": hard, "used": charge, "conditions": conditions}
    quota = a_quota(name="quota", metrics=hard) | {"status": status}
    spec = {"quotaRef": {"namespace": "garden-trial", "name": "quota"}, "scope": "secret"}
    usage = an_object(
        "QuotaUsage", name="garden-trial.quota", namespace="garden-dev", spec=spec, status={"used": charge}
    )
    namespace = namespace_ledger_key("garden-dev")
    return [
        stored(revision, object_key("quotas", "garden-trial", "quota"), quota, charge=charge),
        stored(revision, quota_references_key("garden-trial", "quota"), {}, count=1),
        stored(revision, object_key(*BINDING), a_binding(quotas=["quota"])),
        stored(revision, binding_ledger_key(*BINDING), {}, charge=charge, count=len(shoots)),
        (
            namespace,
            Record(
                namespace,
                revision,
                0,
                Selection("garden-dev").body,
                Header(charge, len(shoots), books={"at": 0, "today": {}}),
            ),
        ),
        *(
            stored(
                revision,
                object_key("shoots", "garden-dev", name),
                a_shoot(name=name, workers=[a_worker(maximum=machines or used)]),
                charge={"cpu": str(cpus)},
            )
            for name, cpus in shoots
        ),
        stored(revision, object_key("quotausages", "garden-dev", "garden-trial.quota"), usage, charge=charge),
    ]


def verdict(*states: list[Change], check_limits: bool = True) -> list[LedgerViolation]:
    verifier = Verifier(check_limits=check_limits)
    found = verifier.load(1, [record for _, record in states[0] if record is not None])
    for revision, changes in enumerate(states[1:], start=2):
        found += verifier.apply(revision, changes)
    return found


def test_an_increase_beyond_the_limit_is_reported() -> None:
    found = verdict(at(1, limit=4, used=2), at(2, limit=4, used=6))

    assert [(v.revision, v.what, v.expected, v.found) for v in found] == [(2, "increase of cpu", "at most 4", "2 to 6")]


def test_an_increase_is_reported_only_if_requested() -> None:
    assert verdict(at(1, limit=4, used=2), at(2, limit=4, used=6), check_limits=False) == []


@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(at(1, limit=4, used=2), at(2, limit=4, used=4), id="up to the limit"),
        pytest.param(at(1, limit=8, used=8), at(2, limit=4, used=8), id="a lowered limit"),
        pytest.param(at(1, limit=4, used=8), at(2, limit=4, used=6), id="shrinking above it"),
    ],
)
def test_permitted_changes_are_not_reported(before: list[Change], after: list[Change]) -> None:
    assert verdict(before, after) == []


def test_a_shoot_whose_price_rose_above_the_limit_is_not_reported() -> None:
    dearer = at(2, limit=4, used=6, machines=2)

    assert verdict(at(1, limit=4, used=2, machines=2), dearer) == []


def test_an_increase_beside_a_higher_price_must_fit_without_the_repricing() -> None:
    before = at(1, limit=4, used=2, machines=2)

    assert verdict(before, at(2, limit=4, used=3, machines=2, more=2)) == []
    [found] = verdict(before, at(2, limit=4, used=3, machines=2, more=3))
    assert mentions(found.what, "increase", "cpu")
    assert numbers_in(found.found) == ["2", "5"]


def test_an_increase_beside_a_lower_price_must_fit_after_the_repricing() -> None:
    before = at(1, limit=4, used=4, machines=4)

    assert verdict(before, at(2, limit=4, used=2, machines=4, more=2)) == []
    [found] = verdict(before, at(2, limit=4, used=2, machines=4, more=3))
    assert mentions(found.what, "increase", "cpu")
    assert numbers_in(found.found) == ["2", "5"]


def test_a_condition_that_does_not_fit_the_usage_is_reported() -> None:
    state = at(1, limit=10, used=8)
    key, record = state[0]
    assert record is not None
    body = record.body.replace(b"NearLimit", b"Other")

    found = verdict([(key, Record(key, 1, 0, body, record.header)), *state[1:]])

    assert [(v.what, v.expected, v.found) for v in found] == [("condition NearLimit", "NearLimit", "not True")]
