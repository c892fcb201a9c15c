"""An unset variable or a mistyped address gets an answer after which no tool deletes anything."""

import re

import pytest

from apis.garden.v1beta1.gardener.secretbindings import NOTIFY
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.encoding import codec
from apis.meta.values import Object
from tests.helpers.clients.api import Api, path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot

FLUX_DELETES = re.compile(r"is\simmutable|immutable\sfield")
"""Flux's `force` deletes an object after any error that matches (`IsImmutableError` in fluxcd/pkg)."""


async def test_a_delete_with_an_empty_name_is_refused_for_every_kind(api: Api) -> None:
    await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), a_shoot("one"), a_shoot("two"))
    paths = [
        f"namespaces/garden-dev/{resource.plural}{ending}" if resource.namespaced else resource.plural + ending
        for resource in BY_KIND.values()
        if "delete" in resource.verbs
        for ending in ("/", "//", "/?propagationPolicy=Background")
    ]

    answers = {path: (await api.request("DELETE", path)).status for path in paths}

    assert answers == dict.fromkeys(paths, 400)
    assert len(await api.items("Shoot")) == 2
    assert (await api.request("GET", "namespaces/garden-dev/shoots/")).status == 200
    assert (await api.request("DELETE", "namespaces/garden-dev/shoots")).status == 200
    assert await api.items("Shoot") == []


def cloud(**fields: object) -> Object:
    return {"spec": {"cloud": fields}}


EMPTIED = {
    "profile": (a_shoot(), cloud(profile="")),
    "region": (a_shoot(), cloud(region="")),
    "binding": (a_shoot(), cloud(secretBindingRef={"name": ""})),
    "another-kind": (a_shoot(), cloud(region="", secretBindingRef={"kind": "PrivateSecretBinding"})),
    "another-provider": (a_shoot(), cloud(region="", aws=None, gcp=a_shoot()["spec"]["cloud"]["aws"])),
    "another-uid": (a_shoot(), cloud(region="") | {"metadata": {"uid": "other"}}),
    "secret": (a_binding(), {"secretRef": {"name": ""}}),
    "scope": (a_quota(), {"spec": {"scope": ""}}),
}


@pytest.mark.parametrize(("obj", "patch"), EMPTIED.values(), ids=EMPTIED)
async def test_no_403_has_the_words_on_which_flux_deletes(api: Api, obj: Object, patch: Object) -> None:
    await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), a_shoot())

    answer = await api.patch(obj["kind"], obj["metadata"]["namespace"], obj["metadata"]["name"], patch)

    assert answer.status == 403
    assert not FLUX_DELETES.search(codec.encode(answer.body).decode())
    assert mentions(answer.message, "can't be changed")


async def test_an_address_that_is_too_long_gets_403_in_an_update(api: Api) -> None:
    annotations = {"annotations": {NOTIFY: "a" * 300}}
    await api.have(a_binding())
    new = a_binding(name="new")
    new["metadata"] |= annotations

    created = await api.request("POST", path_of(new), new)
    updated = await api.patch("CrossSecretBinding", "garden-dev", "binding", {"metadata": annotations})

    assert (created.status, updated.status) == (422, 403)
    assert created.causes == updated.causes == [(f"metadata.annotations[{NOTIFY}]", "FieldValueTooLong")]
