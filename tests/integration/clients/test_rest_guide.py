"""The guide to the REST API, on a stand-alone server."""

from pathlib import Path

from tests.helpers.clients.rest_guide import PAGE, follow_guide, needs_curl_and_jq
from tests.helpers.documented import example
from tests.helpers.server.process import ServerProcess


@needs_curl_and_jq
def test_a_stand_alone_server_answers_as_the_guide_shows(tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "quotaapi.data") as server:
        follow_guide(example(PAGE, "stand-alone").replace(":8443", f":{server.port}"), tmp_path)
