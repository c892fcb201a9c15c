"""The names and registration of the kinds."""

from collections.abc import Iterator

from apis.garden.v1beta1.register import BY_KIND, BY_PLURAL, RESOURCES
from apis.group import GROUP, VERSION
from apis.meta.schema.structural import ABSENT, ListOf, MapOf, QuantityText, SchemaNode, Struct

SHORT_NAMES = {
    "Quota": ("squota",),
    "PrivateSecretBinding": ("psb",),
    "CrossSecretBinding": ("csb",),
    "SecretBinding": ("sb",),
    "CloudProfile": ("cprofile", "cpfl"),
    "ShootLimitRange": ("slr",),
    "QuotaUsage": ("qu",),
    "AppliedQuota": ("aq",),
    "QuotaReview": (),
    "Shoot": (),
}


def test_released_kinds_keep_their_short_names() -> None:
    assert {kind: BY_KIND[kind].short_names for kind in SHORT_NAMES} == SHORT_NAMES


def test_no_name_stands_for_two_kinds() -> None:
    names = [n for r in RESOURCES for n in {r.plural, r.kind.lower(), *r.short_names}]

    assert len(names) == len(set(names))


def test_kinds_are_found_by_their_plural() -> None:
    assert {r.plural: r for r in RESOURCES} == BY_PLURAL
    assert {r.plural for r in RESOURCES} >= {
        "cloudprofiles",
        "crosssecretbindings",
        "privatesecretbindings",
        "quotas",
        "quotausages",
        "secretbindings",
        "shootlimitranges",
        "shoots",
    }


def test_every_kind_is_of_the_group_that_keys_are_built_for() -> None:
    assert {(r.group, r.version) for r in RESOURCES} == {(GROUP, VERSION)}


def test_only_these_kinds_have_no_namespace() -> None:
    assert [r.kind for r in RESOURCES if not r.namespaced] == ["CloudProfile", "Correction", "MeteredCluster", "Meter"]


def test_only_the_server_writes_the_ledger() -> None:
    assert [r.kind for r in RESOURCES if r.is_stored and "create" not in r.verbs] == ["QuotaUsage"]


def test_every_column_says_what_it_shows_and_age_comes_last() -> None:
    for resource in RESOURCES:
        assert all(column.description for column in resource.columns)
        assert (resource.columns[-1].name == "Age") is ("get" in resource.verbs)


def test_every_declared_field_says_what_it_is() -> None:
    for resource in RESOURCES:
        undescribed = [path for path, node in walk(resource.schema.declaration, resource.kind) if not node.doc]
        # The description of a list or map also covers its elements.
        assert [path for path in undescribed if not path.endswith(("[]", "{}"))] == []


def test_nothing_is_filled_in_or_rewritten_in_a_struct_that_preserves_unknown_fields() -> None:
    """Terraform would fail, and replace the object on every apply: see docs/decisions.md."""
    changed = {
        path
        for resource in RESOURCES
        for start, struct in walk(resource.schema.declaration, resource.kind)
        if isinstance(struct, Struct) and struct.preserve_unknown
        for path, node in walk(struct, start)
        if node.default is not ABSENT or (isinstance(node, QuantityText) and not node.keeps_numbers)
    }

    assert changed == set()


def walk(node: SchemaNode, path: str) -> Iterator[tuple[str, SchemaNode]]:
    yield path, node
    match node:
        case Struct():
            for name, child in node.fields.items():
                yield from walk(child, f"{path}.{name}")
        case ListOf():
            yield from walk(node.items, f"{path}[]")
        case MapOf():
            yield from walk(node.values, f"{path}{{}}")
