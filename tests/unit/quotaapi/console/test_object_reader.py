"""Reads of charged objects are bounded, whether they are lists or reports."""

from dataclasses import replace
from typing import cast

import pytest
from aiohttp.test_utils import make_mocked_request

from apis.meta.values import Object
from quotaapi.console import object_reader
from quotaapi.console.web.readers import listings
from quotaapi.console.web.visit import Visit
from quotaapi.console.web.visitors import Visitor
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.facts import mentions


class ManyPods:
    """An API with ten pods that are charged on two quotas."""

    def __init__(self, *, may_list: bool) -> None:
        self._may_list = may_list

    async def request(self, _method, path: str, _body, *, query, **_options) -> KubeResponse:
        if path.endswith("/appliedquotas"):
            raise error_of(KubeResponse(403, {}))
        if path.endswith("/quotas"):
            quotas = [{"metadata": {"namespace": "lab", "name": name}} for name in "ab"]
            return KubeResponse(200, {"metadata": {"resourceVersion": "1"}, "items": quotas})
        _, narrowed, wanted = query["fieldSelector"].partition(".name=")
        names = [f"pod-{n}" for n in range(10) if not narrowed or wanted == f"pod-{n}"]
        limit = int(query["limit"])
        pods = list(map(pod, names[:limit]))
        more = {"continue": "more" if names[limit:] else ""}
        if path.endswith("/usage"):
            return KubeResponse(200, {"objects": [pod | pod["spec"] for pod in pods], **more})
        if not self._may_list:
            raise error_of(KubeResponse(403, {"message": "forbidden"}))
        return KubeResponse(200, {"metadata": {"resourceVersion": "1", **more}, "items": pods})


def pod(name: str) -> Object:
    metadata = {"namespace": "ci", "name": "claim", "uid": name, "creationTimestamp": ""}
    spec = {"objectRef": {"resource": "pods", "name": name}}
    return {"kind": "QuotaClaim", "metadata": metadata, "spec": spec, "charged": {}}


@pytest.mark.parametrize("may_list", [True, False])
async def test_pods_beyond_the_limit_are_reported_missing_and_found_by_name(may_list) -> None:
    visitor = Visitor("token", cast("KubeClient", ManyPods(may_list=may_list)))
    visit = Visit(make_mocked_request("GET", "/"), visitor, home="lab")

    few = await object_reader.findable(visit, "pod-7", [replace(object_reader.PODS, limit=2)])
    everything = await object_reader.findable(visit, "", [object_reader.PODS])

    assert [obj.name for obj in few.objects] == ["pod-0", "pod-1", "pod-7"]
    assert list(few.cut) == ["pods"]
    assert mentions(few.cut_off, "pods")
    assert (len(everything.objects), everything.cut_off) == (10, "")


class EndlessLists:
    """An API whose lists never end."""

    async def request(self, _method, _path, _body, *, query, **_options) -> KubeResponse:
        items = [pod("web")] * int(query["limit"])
        return KubeResponse(
            200, {"metadata": {"resourceVersion": "1", "continue": "more"}, "items": items}
        )


async def test_the_users_of_a_binding_are_not_counted_if_there_are_too_many() -> None:
    visit = Visit(
        make_mocked_request("GET", "/"), Visitor("token", cast("KubeClient", EndlessLists()))
    )

    assert await listings.users_of_bindings(visit, "ci", {"aws"}) is None
