"""A bug in the web UI's own code is shown as an error page."""

from typing import cast

from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from quotaapi.console.web.rendering import render
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.console.web.visitors import Visitor
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.kube_api import KubeResponse


class AllowsEverything:
    server = "https://k"
    timeout_seconds = 1.0

    async def request(self, _method, path, *_arguments, **_options) -> KubeResponse:
        report = {"observedTime": "2026-12-01T00:00:00Z", "groupBy": "namespace", "total": {}}
        items = [report] if path.endswith("/usagereports") else []
        listing = {"metadata": {"resourceVersion": "1"}, "items": items}
        return KubeResponse(200, {"status": {"allowed": True}} | listing)


async def test_a_template_that_fails_leaves_an_error_page_and_a_log_entry(caplog) -> None:
    async def without_variables(_visit: Visit) -> Screen:
        return Screen("in_use")

    request = make_mocked_request("GET", "/usage", app=web.Application())
    visit = Visit(request, Visitor(cast("KubeClient", AllowsEverything())))

    page = await render(without_variables, visit, live=True)

    assert "internal error" in page
    assert "UndefinedError" in caplog.text
