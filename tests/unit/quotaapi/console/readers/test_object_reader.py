"""Reads of charged objects are bounded, in whichever scope the user may read them."""

from dataclasses import replace
from typing import cast

import pytest
from aiohttp.test_utils import make_mocked_request

from apis.meta.values import Object
from quotaapi.console.readers import object_reader
from quotaapi.console.readers.usage_reports import UsageQuery
from quotaapi.console.web.readers import listings
from quotaapi.console.web.visit import Visit
from quotaapi.console.web.visitors import Visitor
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import error_of
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.facts import mentions


class ManyPods:
    """An API with ten pods that are charged on two quotas."""

    timeout_seconds = None

    def __init__(self, *, may_list: bool) -> None:
        self._may_list = may_list

    async def request(self, _method, path: str, _body, *, query, **_options) -> KubeResponse:
        if path.endswith("/divisiblequotas") or (path.endswith("/usagereports") and not self._may_list):
            raise error_of(KubeResponse(403, {}))
        if path.endswith("/appliedquotas"):
            raise error_of(KubeResponse(403, {}))
        if path.endswith("/quotas"):
            quotas = [{"metadata": {"namespace": "lab", "name": name}} for name in "ab"]
            return KubeResponse(200, {"metadata": {"resourceVersion": "1"}, "items": quotas})
        _, narrowed, wanted = query["objectFieldSelector"].partition(".name=")
        names = [f"pod-{n}" for n in range(10) if not narrowed or wanted == f"pod-{n}"]
        page = report(names, int(query["limit"]))
        return KubeResponse(200, {"metadata": {"continue": "more" if "remainder" in page else ""}, "items": [page]})


def report(pods: list[str], limit: int) -> Object:
    """Returns the first page of a usage report by object."""
    heading = {"kind": "UsageReport", "observedTime": "2090-01-01T00:00:00Z", "groupBy": "object", "total": {}}
    more = {"remainder": {"rowCount": len(pods) - limit}} if pods[limit:] else {}
    return {**heading, **more, "rows": [row(name) for name in pods[:limit]]}


def row(name: str) -> Object:
    metadata = {"namespace": "ci", "name": "claim", "uid": name, "creationTimestamp": ""}
    reference = {"resource": "pods", "name": name}
    return {"name": name, "object": {"kind": "QuotaClaim", "metadata": metadata, "objectRef": reference}}


@pytest.mark.parametrize("may_list", [True, False])
async def test_pods_beyond_the_limit_are_reported_missing_and_found_by_name(may_list) -> None:
    visitor = Visitor(cast("KubeClient", ManyPods(may_list=may_list)))
    visit = Visit(make_mocked_request("GET", "/"), visitor, home="lab")

    few = await object_reader.findable(visit, "pod-7", UsageQuery(), [replace(object_reader.PODS, limit=2)])
    everything = await object_reader.findable(visit, "", UsageQuery(), [object_reader.PODS])

    assert [obj.name for obj in few.objects] == ["pod-0", "pod-1", "pod-7"]
    assert list(few.cut) == ["pods"]
    assert mentions(few.cut_off, "pods")
    assert (len(everything.objects), everything.cut_off) == (10, "")


class EndlessLists:
    """An API whose lists never end."""

    timeout_seconds = None

    async def request(self, method, _path, _body, **options) -> KubeResponse:
        if method == "POST":
            return KubeResponse(201, {"status": {"allowed": True}})
        limit = int(options["query"]["limit"])
        items = [report(["web"] * (limit + 1), limit)]
        return KubeResponse(200, {"metadata": {"resourceVersion": "1"}, "items": items})


async def test_the_users_of_a_binding_are_not_counted_if_there_are_too_many() -> None:
    visit = Visit(make_mocked_request("GET", "/"), Visitor(cast("KubeClient", EndlessLists())))

    assert await listings.users_of_bindings(visit, "ci", {"aws"}) is None
