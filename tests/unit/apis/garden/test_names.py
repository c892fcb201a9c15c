"""How kubectl resolves names of kinds in a cluster with this group and others.

`meaning` follows client-go's restmapper: a name is the plural or singular of a kind, or else a short name of the first
group that has it. If discovery has no singular, the singular is the kind in lower case.
"""

from collections.abc import Sequence

import pytest

from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.register import RESOURCES
from apis.group import GROUP
from tests.helpers.objects.names_in_other_apis import ADD_ONS, BUILT_IN, GARDENER, KUBE_BIND, Kind

Published = tuple[Kind, str]
"""A kind, and the singular that discovery publishes."""

OURS: list[Published] = [(Kind(r.group, r.kind, r.plural, r.short_names, r.categories), r.singular) for r in RESOURCES]
NAMED = [(kind.plural, word) for kind, _ in OURS for word in sorted(kind.words - {"quota"})]


def published(kinds: Sequence[Kind]) -> list[Published]:
    return [(kind, kind.singular) for kind in kinds]


def meaning(word: str, cluster: Sequence[Published]) -> str:
    """`group/plural`; the cluster's groups come in the order of their priority."""
    if not any(word in (kind.plural, singular) for kind, singular in cluster):
        for kind, _singular in cluster:
            if word in kind.short_names:
                return f"{kind.group}/{kind.plural}"
    for kind, singular in cluster:
        if word in (kind.plural, singular or kind.singular):
            return f"{kind.group}/{kind.plural}"
    return ""


CORE = published(BUILT_IN)


def test_quota_is_the_only_name_that_belongs_to_core() -> None:
    assert meaning("quota", [*CORE, *OURS]) == "/resourcequotas"


def test_a_published_singular_would_take_quota_from_core() -> None:
    singular = [(kind, kind.singular) for kind, _ in OURS]

    assert meaning("quota", [*CORE, *singular]) == f"{GROUP}/quotas"


@pytest.mark.parametrize("kind", BUILT_IN, ids=lambda kind: kind.plural)
def test_no_word_of_a_built_in_kind_changes_its_meaning(kind) -> None:
    together = [*CORE, *OURS]

    for word in kind.words:
        assert meaning(word, together) == meaning(word, CORE)


@pytest.mark.parametrize(("plural", "word"), NAMED)
def test_every_name_of_a_kind_is_unique_among_built_in_kinds_and_add_ons(plural, word) -> None:
    assert meaning(word, [*CORE, *OURS, *published(ADD_ONS)]) == f"{GROUP}/{plural}"


@pytest.mark.parametrize("kind", ADD_ONS, ids=lambda kind: kind.plural)
def test_no_add_on_has_one_of_our_names(kind) -> None:
    assert not kind.words & {word for ours, _ in OURS for word in ours.words}


def test_our_names_that_other_kinds_share_are_known() -> None:
    ours = {word for kind, _ in OURS for word in kind.words}
    shared = {word for kind in (*GARDENER, KUBE_BIND) for word in kind.words & ours}

    assert shared == {
        "cloudprofile", "cloudprofiles", "cpfl", "cprofile", "quota", "quotas", "sb",
        "secretbinding", "secretbindings", "shoot", "shoots", "squota",
    }  # fmt: skip


def test_no_category_brings_a_cluster_into_delete_all() -> None:
    categories = {kind.plural: kind.categories for kind, _ in OURS if kind.categories}

    assert categories == dict.fromkeys(BINDING_PLURALS.values(), ("cloudaccounts",))
