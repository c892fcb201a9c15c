"""Shows which stored objects the server decodes, which is a steadier measure of its work than CPU time."""

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from apis.garden.storage_keys import resource_prefix
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.values import Object


@contextmanager
def decoded_objects(resource: Resource) -> Iterator[set[str]]:
    """Collects the `namespace/name` of each stored object of this resource that is decoded."""
    names: set[str] = set()
    prefix = resource_prefix(resource.plural)
    decode = Record.object

    def counting(record: Record) -> Object:
        if record.key.startswith(prefix):
            names.add(record.key.removeprefix(prefix))
        return decode(record)

    with patch.object(Record, "object", counting):
        yield names
