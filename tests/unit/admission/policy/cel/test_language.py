"""CEL without requests."""

from contextlib import suppress
from itertools import product

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from admission.policy.cel.compiler import FUNCTIONS, compile_expression
from admission.policy.cel.datatypes import CompilationError, EvaluationError, type_name
from admission.policy.cel.evaluation import CostLimitExceeded, Frame
from admission.policy.cel.macros import MACROS
from tests.helpers.objects.cel_examples import OUTCOMES


def evaluate(text: str) -> object:
    return compile_expression(text, {})(Frame({}, 16_000))


def outcome_of(text: str) -> str:
    try:
        return str(evaluate(text)).lower()
    except CompilationError:
        return "invalid"
    except EvaluationError:
        return "error"


@pytest.mark.parametrize("text", OUTCOMES)
def test_expressions_have_the_outcome_they_have_in_kube_apiserver(text) -> None:
    assert outcome_of(text) == OUTCOMES[text]


@pytest.mark.parametrize(
    "text",
    ["!" * 3000 + "true", "[" * 1500 + "]" * 1500, "1" * 5000, " " * 100_000 + "1", r"'\ud800'"],
    ids=["negations", "lists", "digits", "length", "surrogate"],
)
def test_extreme_texts_do_not_compile(text) -> None:
    assert outcome_of(text) == "invalid"


@pytest.mark.parametrize(
    ("text", "cost"),
    [
        ("int(1.5) + int('2')", 31),
        ("[1 + 1, 3]", 10),
        ("[1, 2] == [1, 2]", 23),
        ("{'a': 1}.a", 6),
        ("[1, 2, 3].all(n, n > 0)", 35),
        ("sets.contains([1, 2], [2])", 22),
        ("'a,b'.split(',').join('-')", 42),
        ("'abc'.matches('^a')", 65),
        ("quantity('1Gi').isLessThan(quantity('2Gi'))", 176),
        ("ip('169.254.0.1').isLinkLocalUnicast()", 112),
        ("timestamp(0) + duration('1h')", 92),
        ("duration('1h') - duration('1m')", 154),
        ("1 / 0 == 1 || true", 36),
    ],
)
def test_an_expression_needs_exactly_its_cost(text: str, cost: int) -> None:
    """If a release raises a cost, policies and Meters that were close to the limit start to fail."""
    expression = compile_expression(text, {})

    expression(Frame({}, cost))
    with pytest.raises(CostLimitExceeded):
        expression(Frame({}, cost - 1))


@pytest.mark.parametrize(("text", "unexpected"), [("1 + )", "')'"), ("1 +", "'<EOF>'")])
def test_a_syntax_error_names_what_was_unexpected(text: str, unexpected: str) -> None:
    with pytest.raises(CompilationError) as caught:
        evaluate(text)

    assert unexpected in str(caught.value)


def test_a_backward_search_from_beyond_the_end_only_finds_the_empty_string() -> None:
    assert evaluate("['ab'.lastIndexOf('a', 9), 'ab'.lastIndexOf('', 9)]") == [-1, 2]


def test_logical_operators_do_not_absorb_the_cost_limit() -> None:
    with pytest.raises(CostLimitExceeded):
        evaluate("lists.range(1000000000000) == [] || true")


EDGES = r"""
null true 0 -1 9223372036854775807 -9223372036854775808 1u 0.0 0.0/0.0 1.0/0.0 '' 'é' '%s%d' '//[' '\x00'
'99:99' 'Europe'
b'\xff' [] [1,'a'] [[1],[2]] [null] {} {1:[]} int optional.none() optional.of([]) duration('-1ns')
timestamp(253402300799)
quantity('9e300') semver('1.0.0-a') ip('::') cidr('1.0.0.0/0') url('a:b') format.uri()
""".split()  # noqa: SIM905 -- shorter than a list


@pytest.mark.parametrize("arity", [1, 2, pytest.param(3, marks=pytest.mark.slow)])
def test_functions_yield_a_value_or_an_error_for_any_arguments(arity) -> None:
    functions = [function for (_, count), function in FUNCTIONS.items() if count == arity]
    for values in product(map(evaluate, EDGES), repeat=arity):
        for function in functions:
            with suppress(EvaluationError, CostLimitExceeded):
                assert type_name(function.call(Frame({}, 16_000), tuple(map(type, values)), values))


FORMS = [
    *("({}) || ({})", "({0}) ? ({1}) : x", "[?{}, {}]", "{{?({}): {}}}", "{{({}): {}}}"),
    *("({}).a.?b.or({})", "has(({}).a) == ({})", "({}).matches({})"),
    *(
        f"({{0}}){name}({'x, y' if names == 2 else 'x'}{', {1}' * (count - names)})"
        for (name, count), (names, *_) in MACROS.items()
    ),
]


@settings(deadline=None)
@given(
    st.recursive(
        st.sampled_from([*EDGES, "x"]),
        lambda parts: st.builds(str.format, st.sampled_from(FORMS), parts, parts),
        max_leaves=5,
    )
)
@example("[1, 2].sortBy(x, null)")
def test_any_expression_yields_a_value_or_an_error(text) -> None:
    with suppress(CompilationError, EvaluationError, CostLimitExceeded):
        assert type_name(evaluate(f"[1].map(x, {text})[0]"))
