"""A change is one intended write, in the form in which a batch evaluates it."""

from collections.abc import Mapping, Sequence
from typing import Final, Protocol

from admission.attributes import is_terminating
from admission.interface import ObjectWrite
from admission.quota.balances import Balances
from admission.quota.dependencies import NO_KEYS, RequiredKeys
from apis.meta.storage.record import NO_HEADER, Header, encode_body
from apis.meta.storage.transaction import Snapshot, TooLarge

_RESERVED: Final = 1 / 16
"""The share of etcd's size limit that is kept for the server's own fields and for ledgers."""


class Change(Protocol):
    """A write of a client or a controller. It does no I/O, and may be evaluated repeatedly.

    A change that `goes_alone` gets a transaction of its own. Others are batched with all changes
    that write one of the same ledgers. `size_bytes` is the size of what it stores, without ledgers.
    """

    key: str
    size_bytes: int
    goes_alone: bool

    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        """Returns the keys that the decision depends on, as far as they follow from the records in `known`."""

    def apply(self, balances: Balances, *, enter: bool) -> None:
        """Checks the change against the balances, and enters it in them if `enter` is set.

        Raises StatusError if it is refused; the balances are then unchanged.
        """


class ObjectChange:
    """Stores or removes an object. Kinds that affect ledgers have subclasses.

    `warnings` are those of the latest evaluation.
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
    """Raises TooLarge if a client fills an object up to `max_bytes`, which is etcd's limit.

    The server could neither mark such an object for deletion nor shorten its life, since both add
    fields. An object that is too large already may keep its size.
    """
    obj = write.attributes.obj
    stored = write.stored
    most = max_bytes
    if not (obj is None or is_terminating(obj)):
        before = len(stored.body) if stored is not None else 0
        most = min(max(int(max_bytes * (1 - _RESERVED)), before), max_bytes)
    if size_bytes > most:
        raise TooLarge(f"an object of {size_bytes} bytes")
