"""Manages the directory that a test server reads through `--admission-manifests-dir`."""

import re
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from apis.garden.v1beta1.register import RESOURCES
from apis.meta.encoding import codec
from quotaapi.apiserver.admission_sources.manifest_folder import FolderContent
from tests.helpers.server.process import READY_SECONDS, ServerProcess


class AdmissionFolder:
    """A directory of admission manifests. Pass its `arguments` to the server that should read it."""

    def __init__(self, path: Path) -> None:
        path.mkdir(exist_ok=True)
        self.path = path
        self.arguments = ("--admission-manifests-dir", str(path))

    def write(self, *objects: Mapping[str, Any]) -> None:
        """Replaces all manifests in the directory with the given objects."""
        new = self.path / ".new"
        new.write_bytes(codec.encode({"apiVersion": "v1", "kind": "List", "items": objects}))
        new.replace(self.path / "objects.json")

    def load(self, server: ServerProcess, *objects: Mapping[str, Any]) -> None:
        """Replaces all manifests and waits until the server has loaded them.

        Raises ManifestError if they are invalid.
        """
        self.write(*objects)
        content = FolderContent.read(self.path)
        content.parse(RESOURCES)
        series = f'quotaapi_admission_manifests_loaded{{hash="{content.digest()}"}}'
        wait_for_metric(server, series, 1)


def wait_for_metric(server: ServerProcess, series: str, value: int) -> None:
    line = re.compile(rf"^{re.escape(series)} {value}$", re.MULTILINE)
    deadline = time.monotonic() + READY_SECONDS
    while not line.search(server.request("GET", "/metrics").text):
        assert time.monotonic() < deadline, f"{series} is not {value}; the log:\n{server.log()}"
        time.sleep(0.05)  # There is no event to wait for in another process.
