"""The annotation that names the containers which omit a request or limit."""

from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.common.omitted_resources import (
    OMITTED,
    declared_omitted,
    omitted_annotation,
    omitted_errors,
    omitted_resources,
)
from apis.meta.values import Object

amounts = st.dictionaries(st.sampled_from(["cpu", "memory", "example.com/gpu"]), st.sampled_from(["0", "1"]))
resources = st.fixed_dictionaries({}, optional={"requests": amounts, "limits": amounts})


def specs(names: st.SearchStrategy[str]) -> st.SearchStrategy[Object]:
    containers = st.lists(st.fixed_dictionaries({"name": names, "resources": resources}), max_size=12)
    return st.fixed_dictionaries({"containers": containers, "initContainers": containers})


def annotated(spec: Object, write_id: str = "") -> Object:
    return {"metadata": {"annotations": {OMITTED: omitted_annotation(omitted_resources(spec), write_id)}}}


@given(specs(st.from_regex("[a-z0-9-]{1,63}", fullmatch=True)), st.sampled_from(["", "5f0c"]))
def test_the_server_reads_what_was_written_but_only_once(spec: Object, write_id: str) -> None:
    claim = annotated(spec, write_id)

    assert declared_omitted(claim, None) == omitted_resources(spec)
    assert declared_omitted(claim, claim) == {}


@given(specs(st.text("a:;=, ü")))
def test_an_invalid_container_name_hides_no_metric(spec: Object) -> None:
    review = annotated(spec)

    assert list(omitted_errors(review)) == []
    assert declared_omitted(review, None).keys() == omitted_resources(spec).keys()


def test_many_containers_make_no_large_annotation() -> None:
    spec = {"containers": [{"name": f"{number:063}"} for number in range(5000)]}

    assert omitted_resources(spec)["requests.cpu"][-1] == "..."
    assert len(omitted_annotation(omitted_resources(spec))) < 3000
