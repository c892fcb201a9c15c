from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.meta.types.selectors import FieldSelector, LabelSelector

keys = st.sampled_from(["a", "b", "x.y/c"])
values = st.sampled_from(["", "1", "2", "v", "w-1"])
label_sets = st.dictionaries(keys, values)
requirements = st.one_of(
    keys,
    keys.map("!{}".format),
    st.builds("{}{}{}".format, keys, st.sampled_from(["=", "==", "!=", " = "]), values),
    st.builds("{}{}{}".format, keys, st.sampled_from([">", "<"]), st.integers(0, 3)),
    st.builds("{} {} ({})".format, keys, st.sampled_from(["in", "notin"]), st.lists(values, max_size=3).map(",".join)),
)
selectors = st.lists(requirements, max_size=4).map(",".join)


@given(selectors, label_sets)
def test_canonical_text_means_the_same(text: str, labels: dict[str, str]) -> None:
    selector = LabelSelector.parse(text)
    again = LabelSelector.parse(str(selector))
    assert str(again) == str(selector)
    assert again.matches(labels) == selector.matches(labels)


@given(st.lists(requirements, max_size=20), label_sets)
def test_a_selector_matches_when_each_requirement_does(parts: list[str], labels: dict[str, str]) -> None:
    results = [LabelSelector.parse(part).matches(labels) for part in parts]
    assert LabelSelector.parse(",".join(parts)).matches(labels) == all(results)


@given(keys, values, label_sets)
def test_negation_is_the_complement(key: str, value: str, labels: dict[str, str]) -> None:
    for positive, negative in (
        (key, f"!{key}"),
        (f"{key}={value}", f"{key}!={value}"),
        (f"{key} in ({value},v)", f"{key} notin ({value},v)"),
    ):
        assert LabelSelector.parse(positive).matches(labels) is not LabelSelector.parse(negative).matches(labels)


@given(st.text(st.sampled_from("a1=!<>(),. /-\\\tin"), max_size=30))
def test_any_text_parses_or_is_a_value_error(text: str) -> None:
    with suppress(ValueError):
        LabelSelector.parse(text)
    with suppress(ValueError):
        FieldSelector.parse(text, ("a",))


@given(st.text(max_size=20))
def test_a_field_selector_finds_any_value_that_is_escaped(value: str) -> None:
    escaped = "".join(f"\\{c}" if c in "\\,=" else c for c in value)
    selector = FieldSelector.parse(f"metadata.name={escaped}", ("metadata.name",))
    assert selector.exact("metadata.name") == value
    assert selector.matches({"metadata.name": value})
    assert FieldSelector.parse(str(selector), ("metadata.name",)).matches({"metadata.name": value})


object_requirements = st.one_of(
    st.builds(
        lambda key, operator, listed: (
            f"{key} {operator.lower()} ({','.join(listed)})",
            {"key": key, "operator": operator, "values": listed},
        ),
        keys,
        st.sampled_from(["In", "NotIn"]),
        st.lists(values, min_size=1, max_size=3),
    ),
    keys.map(lambda key: (key, {"key": key, "operator": "Exists"})),
    keys.map(lambda key: (f"!{key}", {"key": key, "operator": "DoesNotExist"})),
)


@given(label_sets, st.lists(object_requirements, max_size=3), label_sets)
def test_an_object_means_the_same_as_its_text(
    wanted: dict[str, str], expressions: list[tuple[str, dict[str, object]]], labels: dict[str, str]
) -> None:
    texts = [f"{key}={value}" for key, value in wanted.items()]
    text = ",".join((*texts, *(text for text, _ in expressions)))
    selector = LabelSelector.of_object(
        {"matchLabels": wanted, "matchExpressions": [expression for _, expression in expressions]}
    )

    assert str(selector) == str(LabelSelector.parse(text))
    assert selector.matches(labels) == LabelSelector.parse(text).matches(labels)


@pytest.mark.parametrize(
    "expression",
    [
        {"key": "a", "operator": "in", "values": ["1"]},
        {"key": "a", "operator": "In"},
        {"key": "a", "operator": "Exists", "values": ["1"]},
        {"key": "not a key", "operator": "Exists"},
        {"key": "a", "operator": "In", "values": ["not a value"]},
    ],
)
def test_an_object_that_is_no_selector_is_a_value_error(expression: dict[str, object]) -> None:
    with pytest.raises(ValueError, match=r"."):
        LabelSelector.of_object({"matchExpressions": [expression]})
