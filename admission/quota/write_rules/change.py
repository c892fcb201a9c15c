"""Defines `Change`, the common interface of all writes that an admission batch evaluates."""

from collections.abc import Mapping, Sequence
from typing import Final, Protocol

from admission.interface import ObjectWrite
from admission.quota.dependencies import NO_KEYS, RequiredKeys
from admission.quota.ledgers.balances import Balances
from apis.meta.storage.record import NO_HEADER, Header, encode_body
from apis.meta.storage.transaction import Snapshot, TooLarge
from apis.meta.unstructured import is_terminating

_RESERVED: Final = 1 / 16
"""The fraction of etcd's size limit that is reserved for the server's own fields and for ledgers."""


class Change(Protocol):
    """A write that a client or a controller wants to make.

    It does no I/O, and may be evaluated more than once.

    If `goes_alone` is set, the change gets a transaction of its own. Otherwise it is batched with all changes
    that write any of the same ledgers. `size_bytes` is the size of the data that the change stores. Ledgers
    don't count towards that size.
    """

    key: str
    size_bytes: int
    goes_alone: bool

    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        """Returns the storage keys that must be locked and read to decide on this change.

        `known` contains the records that have been read so far. If more are needed to determine the keys, the
        result lists them in `missing`.
        """

    def apply(self, balances: Balances, *, enter: bool) -> None:
        """Checks the change against the batch's balances, and also updates the balances if `enter` is set.

        Raises StatusError if the change is refused, in which case the balances are unchanged.
        """


class ObjectChange:
    """A change that stores or removes an object. There are subclasses for the kinds that affect ledgers.

    `warnings` contains the warnings from the most recent evaluation.
    """

    goes_alone = True

    def __init__(self, write: ObjectWrite) -> None:
        self.key = write.key
        self.warnings: Sequence[str] = ()
        self._attributes = write.attributes
        self._obj = write.attributes.obj
        self._old = write.attributes.old
        self._header = write.stored.header if write.stored is not None else NO_HEADER
        self._body = encode_body(self._obj) if self._obj is not None else b""
        self.size_bytes = len(self._body)

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        return NO_KEYS

    def apply(self, balances: Balances, *, enter: bool) -> None:
        balances.read(self.key)
        if enter:
            self._store(balances, self._header)

    def _store(self, balances: Balances, header: Header) -> None:
        if self._obj is None:
            balances.remove(self.key)
        else:
            balances.put(self.key, self._body, header)


def check_size(write: ObjectWrite, size_bytes: int, max_bytes: int) -> None:
    """Raises TooLarge if a client's object comes too close to `max_bytes`, which is etcd's size limit.

    Some space must stay free, because the server adds fields when it marks an object for deletion or shortens
    its lifetime. An object that is already too large may keep its size.
    """
    obj = write.attributes.obj
    stored = write.stored
    most = max_bytes
    if not (obj is None or is_terminating(obj)):
        before = len(stored.body) if stored is not None else 0
        most = min(max(int(max_bytes * (1 - _RESERVED)), before), max_bytes)
    if size_bytes > most:
        raise TooLarge(f"an object of {size_bytes} bytes")
