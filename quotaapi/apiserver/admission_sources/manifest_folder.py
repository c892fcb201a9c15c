"""Reads the admission configuration of a stand-alone server from `--admission-manifests-dir`.

The folder is polled, because polling works on every file system and no matter how a file is replaced. A
change is loaded only when two consecutive reads agree. This avoids loading files that are still being
written.

The folder is loaded completely or not at all. Skipping an invalid file would turn off the policies in it, and
the server would admit requests that it should refuse.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from os import fsencode
from pathlib import Path
from typing import Final

from prometheus_client import Metric

from admission.policy.registration.configuration_source import (
    API_VERSION,
    KINDS,
    Followers,
    ParamKind,
    Params,
    unknown_param_kind,
)
from apis.kubernetes.namespaces import NAME_LABEL
from apis.meta import metrics
from apis.meta.resource import Resource
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.manifests import NAMESPACE, ManifestError, Manifests, parse_manifests
from quotaapi.apiserver.options.config_file import ConfigFileError

_log = logging.getLogger(__name__)

POLL_SECONDS: Final = 0.2
SUFFIXES: Final = (".yaml", ".yml", ".json")

_LOADED = metrics.sampled(
    "quotaapi_admission_manifests_loaded",
    "Always 1. The label is the hash of the currently loaded content of `--admission-manifests-dir`.",
    ("hash",),
)
_VALID = metrics.sampled(
    "quotaapi_admission_manifests_last_reload_successful",
    "0 while `--admission-manifests-dir` is invalid and its previous content applies, otherwise 1.",
)


class ManifestSource(Followers):
    """A ConfigurationSource and NamespaceSource that serves parsed manifests. It is empty until `replace` is called."""

    def __init__(self) -> None:
        super().__init__()
        self.on_change: Callable[[], None] = lambda: None
        self.replace(Manifests())

    def replace(self, manifests: Manifests) -> None:
        self._manifests = manifests
        self._namespaces = {name: self._namespace(name) for name in manifests.named(NAMESPACE)}
        for kind in KINDS:
            self.publish(kind, manifests.named(ParamKind(API_VERSION, kind)).values())
        self.on_change()

    async def params(self, kind: ParamKind, namespace: str) -> Params:
        if not self._manifests.knows(kind):
            raise unknown_param_kind(kind)
        namespaced = self._manifests.is_namespaced(kind)
        named = self._manifests.named(kind, namespace if namespaced else "")
        return Params(tuple(named.values()), namespaced)

    async def namespace(self, name: str) -> Object:
        return self._namespace(name)

    async def live_namespace(self, name: str) -> Object:
        return self._namespace(name)

    def known_namespaces(self) -> Mapping[str, Object]:
        return self._namespaces

    def _namespace(self, name: str) -> Object:
        """Returns the Namespace with this name, with kube-apiserver's defaults applied.

        If the folder doesn't define the namespace, a minimal one is made up.
        """
        given = self._manifests.named(NAMESPACE).get(name, {})
        metadata = given.get("metadata", {})
        labels = {**metadata.get("labels", {}), NAME_LABEL: name}
        return {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {**metadata, "name": name, "labels": labels},
            "spec": given.get("spec") or {"finalizers": ["kubernetes"]},
            "status": {"phase": "Active"},
        }


@dataclass(frozen=True, slots=True)
class FolderContent:
    """The manifest files in a folder, sorted by name.

    `ignored` lists the files that aren't manifests. If the folder couldn't be read, `fault` contains the
    error message.
    """

    files: Mapping[str, bytes]
    ignored: tuple[str, ...] = ()
    fault: str = ""

    @classmethod
    def read(cls, folder: Path) -> FolderContent:
        try:
            # In a ConfigMap volume, the kubelet replaces the `..data` link atomically, but updates the
            # visible links one by one.
            if (current := folder / "..data").is_dir():
                folder = current.resolve()
            paths = sorted(path for path in folder.iterdir() if not path.name.startswith("."))
            files = {path.name: path.read_bytes() for path in paths if path.suffix in SUFFIXES}
        except OSError as error:
            return cls({}, fault=str(error))
        return cls(files, tuple(path.name for path in paths if path.name not in files))

    def digest(self) -> str:
        """Returns the hash that `sha256sum FILES | sha256sum` prints."""
        lines = (f"{sha256(data).hexdigest()}  {name}\n" for name, data in self.files.items())
        return sha256(fsencode("".join(lines))).hexdigest()

    def parse(self, served: Sequence[Resource]) -> Manifests:
        """Parses and validates the files. Raises ManifestError if they are unreadable or invalid."""
        if self.fault:
            raise ManifestError(self.fault)
        return parse_manifests(self.files, served)


class ManifestFolder:
    """Polls a folder, loads any changes into a ManifestSource, and collects metrics about the reloads."""

    def __init__(self, path: Path, source: ManifestSource, served: Sequence[Resource]) -> None:
        """Loads the folder for the first time. Raises ConfigFileError if it is invalid."""
        self._path = path
        self._source = source
        self._served = served
        self._seen = FolderContent.read(path)
        self._tried = self._seen
        try:
            self._load(self._seen, self._seen.parse(served))
        except ManifestError as error:
            raise ConfigFileError(f"--admission-manifests-dir {path}: {error}") from None

    async def run(self) -> None:
        while True:
            await asyncio.sleep(POLL_SECONDS)
            await self.poll()

    async def poll(self) -> None:
        content = await asyncio.to_thread(FolderContent.read, self._path)
        settled = content == self._seen
        self._seen = content
        if not settled or content == self._tried:
            return
        self._tried = content
        try:
            self._load(content, await asyncio.to_thread(content.parse, self._served))
        except ManifestError as error:
            self._valid = False
            _log.error("%s: the previous admission manifests still apply: %s", self._path, error)

    def collect(self) -> Iterable[Metric]:
        yield _LOADED.by({(self._digest,): 1})
        yield _VALID.of(int(self._valid))

    def _load(self, content: FolderContent, manifests: Manifests) -> None:
        self._source.replace(manifests)
        self._digest = content.digest()
        self._valid = True
        for name in content.ignored:
            _log.warning("%s: %s is ignored: not a %s file", self._path, name, "/".join(SUFFIXES))
        for warning in manifests.warnings:
            _log.warning("%s: %s", self._path, warning)
        _log.info("%s: admission manifests loaded, hash %s", self._path, self._digest)
