"""Stored values. Each consists of an object's JSON and a header with data that only the server sees."""

from collections.abc import Mapping, Sequence
from typing import Any

import orjson

from apis.meta.encoding.common import shrink_to_fit
from apis.meta.values import Object, valueclass

POSITIONS = 1000
"""The number of resourceVersions per etcd revision. A transaction must contain fewer writes than this."""

Charge = Mapping[str, str]
"""Maps the name of each metric to a quantity in canonical form."""

StoredItems = Mapping[str, Sequence[str]]
"""Maps the key of each line item to two integers: its quantity and its amount."""

Grant = Mapping[str, Any]
"""The extra quota that a QuotaRequest grants on top of the quota's own limits.

`metrics` contains the additional limits, and the optional `budget` the additional budget. Both are in the
same format as a `Charge`. `days` is the additional cluster lifetime.
"""

Grants = Mapping[str, Grant]
"""Maps the `namespace/name` of each QuotaRequest to its grant."""


class InconsistentRecord(ValueError):
    """A stored record contradicts other records, or can only be interpreted by a newer release.

    If the record is a ledger, the resync controller repairs it by recounting the objects.
    """


@valueclass
class Header:
    """Server-side data that is stored with an object, but isn't part of the API object.

    * `charge`: the amounts that the object counts against quotas. For a quota or a ledger, it is the sum of
      the objects' charges. An entry that starts with `+` or `-` only affects spending. For example, a pending
      pod has `cpu: 4, -cpu: 4`, because it reserves 4 CPUs but spends nothing yet.
    * `count`: the number of objects that a ledger counts.
    * `prices`: the price list that applied when the object was admitted. If the object's machine or volume
      type is later removed from its CloudProfile, the server can still recompute the charge from this list.
    * `grants`: the extra quota that has been granted through QuotaRequests. It is stored in the ledger whose
      limits it raises.
    * `spending`: the cumulative totals of a budget (see `admission.quota.model.spending`).
    * `books`: daily spending that hasn't been moved to the history yet (see `admission.quota.model.books`).
    * `items`: the quantities and prices behind the cost that an object is spending, or their sum in a namespace's
      ledger (see `admission.quota.model.line_items`).
    * `base`: identifies a separately stored copy of the metadata and spec (see `apis.meta.storage.bases`).
    * `booking`: what a Correction has added to the bill and to budgets (see `admission.quota.history.bookings`).

    This class is the only part of the generic API server code that knows about quotas. It declares these
    fields because every write reads them, so it is worth giving them types. The storage code uses only
    `base` by name, so it doesn't have to change when you add a field.
    """

    charge: Charge | None = None
    count: int | None = None
    prices: Mapping[str, Any] | None = None
    grants: Grants | None = None
    spending: Mapping[str, Any] | None = None
    books: Mapping[str, Any] | None = None
    items: StoredItems | None = None
    base: str | None = None
    booking: Mapping[str, Any] | None = None

    def to_fields(self) -> dict[str, object]:
        """Returns the fields that are set, as a dict that can be encoded as JSON."""
        fields: dict[str, object] = {}
        if self.charge is not None:
            fields["charge"] = dict(self.charge)
        if self.count is not None:
            fields["count"] = self.count
        if self.prices is not None:
            fields["prices"] = dict(self.prices)
        if self.grants is not None:
            fields["grants"] = dict(self.grants)
        if self.spending is not None:
            fields["spending"] = dict(self.spending)
        if self.books is not None:
            fields["books"] = dict(self.books)
        if self.items is not None:
            fields["items"] = dict(self.items)
        if self.base is not None:
            fields["base"] = self.base
        if self.booking is not None:
            fields["booking"] = dict(self.booking)
        return fields

    def entry_count(self) -> int:
        """Returns the number of prices, grants and items, from which the cache estimates the header's size."""
        prices = sum(map(len, self.prices.values())) if self.prices else 0
        return prices + len(self.grants or ()) + len(self.items or ())


NO_HEADER = Header()

HEADER_FIELDS = ("charge", "count", "prices", "grants", "spending", "books", "items", "base", "booking")
"""The names of the Header fields, in the order of the constructor's arguments."""

UNIQUE_HEADER_MARK = b'"at":'
"""The bytes that identify an encoded header with a timestamp.

Such a header is unlikely to equal any other, so it isn't worth caching for other records to share.
"""


@valueclass
class Record:
    """The value of an etcd key at one revision. It is immutable, so tasks can share it.

    `body` is the object's JSON without `resourceVersion`. It always starts with `apiVersion`, `kind` and
    `metadata`, so the version can be inserted without decoding the JSON.

    An internal record isn't an API object, so its body can have any form. For example, a secret binding's
    ledger has the body `{}`, because all its data is in the header.
    """

    key: str
    mod_revision: int
    position: int
    body: bytes
    header: Header = NO_HEADER

    @property
    def resource_version(self) -> int:
        return self.mod_revision * POSITIONS + self.position

    def object(self) -> Object:
        """Decodes the object and adds its resourceVersion. The caller is free to modify the result."""
        decoded: Object = orjson.loads(self.body)
        metadata = decoded.get("metadata")
        if metadata is not None:
            metadata["resourceVersion"] = str(self.resource_version)
        return decoded

    def json(self) -> bytes:
        """Returns the object's JSON with the resourceVersion inserted, without decoding it."""
        return splice_version(self.body, self.resource_version)

    def json_parts(self) -> tuple[bytes, memoryview]:
        """Returns the same bytes as `json()` in two parts. The second part is a view of `body`, which avoids a copy."""
        at = self.body.index(_METADATA) + len(_METADATA)
        start = b'%b"resourceVersion":"%d",' % (self.body[:at], self.resource_version)
        return start, memoryview(self.body)[at:]


_METADATA = b'"metadata":{'


def splice_version(body: bytes, resource_version: int) -> bytes:
    """Inserts `metadata.resourceVersion` into a `body` that was produced by `encode_body`."""
    return body.replace(_METADATA, b'"metadata":{"resourceVersion":"%d",' % resource_version, 1)


def encode_body(obj: Object) -> bytes:
    """Encodes an object for storage.

    The resourceVersion is left out, and apiVersion, kind and metadata come first, so that `splice_version`
    can insert it later. That only works if `metadata` isn't empty, which is true of every stored object
    because it has a name.
    """
    ordered = {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": None, **obj}
    metadata = obj["metadata"].copy()
    ordered["metadata"] = metadata
    metadata.pop("resourceVersion", None)
    return shrink_to_fit(orjson.dumps(ordered))
