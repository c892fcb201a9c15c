"""The keys and the memory of what accounting reads."""

import sys

from admission.parsed_records import MAX_BODY_BYTES
from admission.quota.model.charge_targets import NAME_MAX, ChargeTargets, usage_key
from admission.quota.model.view_cache import ViewCache
from apis.garden.storage_keys import object_key, parse_object_key
from apis.meta.storage.record import Record, encode_body
from apis.meta.storage.transaction import Snapshot
from apis.meta.types.names import dns1123_subdomain
from apis.meta.values import Object
from tests.helpers.objects.builders import a_binding, a_quota


def record_of(plural: str, obj: Object, mod_revision: int) -> Record:
    key = object_key(plural, obj["metadata"]["namespace"], obj["metadata"]["name"])
    return Record(key, mod_revision, 0, encode_body(obj))


def usage_name(quota_namespace: str, quota_name: str) -> str:
    parsed = parse_object_key(usage_key("consumer", quota_namespace, quota_name))
    assert parsed is not None
    return parsed[2]


def test_a_usage_is_named_after_its_quota() -> None:
    assert usage_name("garden-trial", "cpu") == "garden-trial.cpu"


def test_the_usage_of_a_quota_with_the_longest_name_has_a_valid_name() -> None:
    longest = usage_name("n" * 63, ("q" * 62 + ".") * 3 + "q" * 64)

    assert dns1123_subdomain(longest) == []
    assert len(longest) <= NAME_MAX


def test_no_quota_can_be_named_so_that_it_shares_the_usage_of_one_with_a_longer_name() -> None:
    name = usage_name("ns", "q" * 253)
    namespace, _, other = name.partition(".")

    assert len(namespace) > 63 or usage_name(namespace, other) != name


def test_a_revision_that_comes_again_after_a_restore_has_its_own_contents() -> None:
    views = ViewCache()
    views.quota(record_of("quotas", a_quota(scope="secret", metrics={"cpu": "20"}), 7))

    again = views.quota(record_of("quotas", a_quota(scope="project", metrics={"cpu": "2"}), 7))

    assert (again.scope.value, dict(again.hard)) == ("project", {"cpu": "2"})


def test_a_binding_of_a_revision_that_comes_again_has_its_own_route() -> None:
    views = ViewCache()
    quota = record_of("quotas", a_quota(), 3)
    known = {quota.key: Snapshot(quota.key, quota)}
    views.charge_targets(record_of("crosssecretbindings", a_binding(quotas=["quota"]), 7), known)

    again = views.charge_targets(record_of("crosssecretbindings", a_binding(quotas=[]), 7), known)

    assert isinstance(again, ChargeTargets)
    assert again.targets == ()


def test_large_records_are_released_although_there_are_few() -> None:
    views = ViewCache()
    binding = a_binding(quotas=[])
    binding["metadata"]["annotations"] = {"text": "x" * (MAX_BODY_BYTES // 2)}
    first = record_of("crosssecretbindings", binding, 4)
    unused = sys.getrefcount(first.body), sys.getrefcount(first)
    views.charge_targets(first, {})

    views.charge_targets(record_of("secretbindings", binding, 5), {})

    still_used = sys.getrefcount(first.body), sys.getrefcount(first)
    assert still_used == unused


def test_decoded_machine_types_count_as_well() -> None:
    views = ViewCache()
    quota = a_quota()
    quota["spec"]["machineTypes"] = [str(number) for number in range(MAX_BODY_BYTES // 100)]
    record = record_of("quotas", quota, 3)
    first = views.quota(record)

    views.quota(record_of("quotas", a_quota(name="other"), 4))

    assert views.quota(record) is not first


def test_a_quota_is_not_decoded_again_for_a_new_balance() -> None:
    views = ViewCache()
    view = views.quota(record_of("quotas", a_quota(), 3))
    written = record_of("quotas", a_quota() | {"status": {"used": {"cpu": "1"}}}, 4)

    assert views.quota(written) is view


def test_a_new_spec_is_noticed_if_it_follows_the_status() -> None:
    views = ViewCache()
    views.quota(record_of("quotas", {"status": {}} | a_quota(metrics={"cpu": "20"}), 3))

    again = views.quota(record_of("quotas", {"status": {}} | a_quota(metrics={"cpu": "2"}), 4))

    assert again.hard == {"cpu": "2"}
