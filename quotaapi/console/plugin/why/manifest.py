"""Reads the files that `why` checks, and finds the objects in them that affect other objects."""

import stat
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final

from apis.garden.v1beta1.common.omitted_resources import omitted_resources
from apis.meta.encoding import codec
from apis.meta.unstructured import controller_of, dict_at, group_of, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.estimates import with_default_resources

_EXTENSIONS: Final = (".json", ".yaml", ".yml")
_MAX_FILE_MIB: Final = 64


def read_objects(names: Sequence[str], *, recursive: bool = False) -> list[Object]:
    """Returns the objects in files, directories and standard input (`-`). Raises ConsoleError and OSError."""
    objects = []
    for name in dict.fromkeys(names):
        if name == "-":
            found = _objects_in(sys.stdin.buffer, name)
        else:
            files = _manifests_in(Path(name), recursive=recursive) if Path(name).is_dir() else [Path(name)]
            found = [obj for file in files for obj in _objects_in_file(file)]
        # An empty input often means that the command before a pipe has failed.
        if not found:
            raise _no_objects(name)
        objects += found
    return objects


def _objects_in_file(path: Path) -> list[Object]:
    with path.open("rb") as file:
        return _objects_in(file, str(path))


def _objects_in(file: BinaryIO, name: str) -> list[Object]:
    """Reads a file up to a limit, because a pipe or a device may never end."""
    limit = _MAX_FILE_MIB << 20
    data = file.read(limit + 1)
    if len(data) > limit:
        raise ConsoleError(f"{name}: must not be larger than {_MAX_FILE_MIB} MiB; split it into several files")
    return parse_objects(data, name)


def _manifests_in(directory: Path, *, recursive: bool) -> Iterator[Path]:
    """Yields the files that `kubectl apply` reads from a directory, in the same order."""
    for path in sorted(directory.iterdir()):
        if stat.S_ISDIR(path.lstat().st_mode):  # Unlike `is_dir`, this fails for a directory that can't be reached.
            if recursive:
                yield from _manifests_in(path, recursive=True)
        elif path.suffix in _EXTENSIONS and not path.is_dir():
            yield path


def _no_objects(name: str) -> ConsoleError:
    return ConsoleError(f"{name}: must contain objects with a kind, such as a Deployment")


def parse_objects(data: bytes, filename: str) -> list[Object]:
    """Returns the objects in a YAML or JSON stream, with Lists replaced by their items. Raises ConsoleError."""
    try:
        objects = list(_flattened(document.value for document in codec.decode_yaml_stream(data)))
    except codec.DecodeError as error:
        raise ConsoleError(f"{filename}: {error}") from error
    if not all(text_at(obj, "kind") for obj in objects):
        raise _no_objects(filename)
    return objects


def _flattened(values: Iterable[Object | None]) -> Iterator[Object]:
    for value in filter(None, values):
        if text_at(value, "kind").endswith("List") and "items" in value:
            yield from _flattened(list_at(value, "items"))
        else:
            yield value


def name_of(obj: object) -> str:
    return text_at(obj, "metadata", "name")


def title_of(obj: Object) -> str:
    """Returns the name under which an object appears in the output, such as `Deployment/web`."""
    return f"{obj['kind']}/{name_of(obj) or text_at(obj, 'metadata', 'generateName')}"


def is_contained(given: object, stored: object) -> bool:
    """Reports whether a stored value has all the fields of one from a manifest. It may also have defaults."""
    if isinstance(given, dict) and isinstance(stored, dict):
        return all(is_contained(value, stored.get(key)) for key, value in given.items())
    if isinstance(given, list) and isinstance(stored, list):
        return len(given) == len(stored) and all(map(is_contained, given, stored, strict=True))
    return str(given) == str(stored)  # The quantity 4 is stored as "4".


class Manifest:
    """The objects of a file, in order. If an object appears twice, the later version counts.

    Objects without a namespace get the default `namespace`, even if their kind is cluster-scoped.
    """

    def __init__(self, objects: Iterable[Object], namespace: str) -> None:
        unique: dict[object, Object] = {}
        for position, obj in enumerate(objects):
            metadata = {**dict_at(obj, "metadata"), "namespace": own_namespace(obj) or namespace}
            key = group_of(obj), obj["kind"], metadata["namespace"], name_of(obj) or position
            unique[key] = obj | {"metadata": metadata}
        self.objects = list(unique.values())

    def of_kind(self, kind: str, namespace: str = "") -> list[Object]:
        """Returns the objects of a kind. Omit `namespace` if the kind is cluster-scoped."""
        return [obj for obj in self.objects if obj["kind"] == kind and namespace in ("", own_namespace(obj))]

    def find(self, kind: str, name: str, namespace: str = "") -> Object | None:
        return next((obj for obj in self.of_kind(kind, namespace) if name_of(obj) == name), None)

    def has_controller_of(self, obj: Object) -> bool:
        """Reports whether an object is counted through its controller, as in the output of `kubectl get all`."""
        owner = controller_of(obj)
        if owner is None or obj["kind"] not in ("Pod", "ReplicaSet", "Job"):
            return False
        return self.find(text_at(owner, "kind"), text_at(owner, "name"), own_namespace(obj)) is not None

    def over(self, stored: Iterable[Object], kind: str, namespace: str) -> list[Object]:
        """Returns the objects of a kind that a namespace will have, given those that are `stored` there now."""
        return list({name_of(obj): obj for obj in (*stored, *self.of_kind(kind, namespace))}.values())

    def with_default_resources(self, pod: Object) -> Object:
        """Returns a pod with the defaults from the file's LimitRanges, which a dry run can't know yet."""
        return with_default_resources(pod, self.of_kind("LimitRange", own_namespace(pod)))

    def missing_resources(self, pod: Object) -> Iterator[tuple[str, str]]:
        """Yields each ResourceQuota in the file that requires a request or limit that a pod lacks, with that metric."""
        omitted = omitted_resources(pod["spec"])
        for quota in self.of_kind("ResourceQuota", own_namespace(pod)):
            for name in dict_at(quota, "spec", "hard"):
                if (metric := name if "." in name else f"requests.{name}") in omitted:
                    yield title_of(quota), metric
