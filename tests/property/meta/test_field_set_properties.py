"""Laws of sets of field paths, against plain sets of texts."""

from functools import reduce

from hypothesis import given
from hypothesis import strategies as st

from apis.meta.encoding import codec
from apis.meta.structured_merge import field_set
from apis.meta.structured_merge.field_set import FieldSet

elements = st.sampled_from(["f:a", "f:b", 'k:{"n":"x"}', 'k:{"n":"x y"}', 'v:"a"', 'v:"a b"', "v:2", "v:10", "i:1"])
sets = st.recursive(
    st.just({}), lambda inner: st.dictionaries(elements | st.just("."), inner, max_size=4), max_leaves=8
).map(lambda value: field_set.parse({key: node for key, node in value.items() if key != "."}))


def members(fields: FieldSet) -> set[str]:
    return set(field_set.paths(fields))


@given(sets, sets)
def test_a_union_has_exactly_the_members_of_both(one: FieldSet, other: FieldSet) -> None:
    assert members(field_set.union(one, other)) == members(one) | members(other)


@given(st.lists(sets, min_size=1, max_size=4))
def test_a_union_of_many_equals_repeated_unions(many: list[FieldSet]) -> None:
    assert codec.encode(field_set.union_all(many)) == codec.encode(reduce(field_set.union, many))


@given(sets, sets)
def test_a_difference_has_exactly_the_members_of_the_first_alone(one: FieldSet, other: FieldSet) -> None:
    assert members(field_set.difference(one, other)) == members(one) - members(other)


@given(sets, sets)
def test_an_intersection_has_exactly_the_members_that_are_in_both(one: FieldSet, other: FieldSet) -> None:
    assert members(field_set.intersection(one, other)) == members(one) & members(other)


@given(sets, sets)
def test_every_result_is_canonical(one: FieldSet, other: FieldSet) -> None:
    for operation in (field_set.union, field_set.difference):
        result = operation(one, other)
        assert codec.encode(field_set.parse(result)) == codec.encode(result)
    common = field_set.intersection(one, other)
    assert codec.encode(field_set.parse(common)) == codec.encode(common)


@given(sets)
def test_a_set_survives_being_stored(fields: FieldSet) -> None:
    stored = codec.encode(fields)
    assert codec.encode(field_set.parse(codec.decode_json(stored).value)) == stored
    assert codec.encode(field_set.ordered(codec.decode_json(stored).value)) == stored


@given(sets, sets)
def test_no_operation_changes_its_arguments(one: FieldSet, other: FieldSet) -> None:
    before = codec.encode([one, other])
    field_set.union(one, other)
    field_set.difference(one, other)
    field_set.intersection(one, other)
    assert codec.encode([one, other]) == before
    assert field_set.LEAF == {}
