"""Stored values: an object's JSON, and a header with data of the server."""

from collections.abc import Mapping
from typing import Any

import orjson

from apis.meta.encoding.common import shrink_to_fit
from apis.meta.values import Object, valueclass

POSITIONS = 1000
"""Resource versions per etcd revision. A transaction must have fewer writes."""

Charge = Mapping[str, str]
"""Metric name -> canonical quantity, for every metric."""

Grant = Mapping[str, Any]
"""What a QuotaRequest grants: `metrics` and optionally `budget` (as Charges), and `days`, all on top of the quota's own."""

Grants = Mapping[str, Grant]
"""`namespace/name` of a QuotaRequest -> its grant."""


class InconsistentRecord(ValueError):
    """A stored record contradicts others, or only a newer release can make sense of it. Resync repairs ledgers."""


@valueclass
class Header:
    """Data that is stored with an object and is not part of the API object.

    This is the only type of the generic server that has fields of quotas, since every write reads them and they
    should be typed. Storage uses only the methods and constants below, so a new field changes no other generic code.

    `charge`: the charge of a charged object; the exact sum for a quota or a ledger. Names that
    begin with a sign are no metrics, but say what is spent (`admission.quota.spending`).
    `count`: the number of objects that a ledger counts.
    `prices`: the price list under which a charged object was admitted. It can be charged again even
    if its profile no longer lists a type.
    `grants`: what is granted on top of a quota, in the ledger that its limits apply to.
    `spending`: the running sums of a budget (`admission.quota.spending`).
    `books`: the daily spending that is not in the history yet (`admission.quota.books`).
    """

    charge: Charge | None = None
    count: int | None = None
    prices: Mapping[str, Any] | None = None
    grants: Grants | None = None
    spending: Mapping[str, Any] | None = None
    books: Mapping[str, Any] | None = None

    def to_fields(self) -> dict[str, object]:
        """Return the fields that are set, for encoding as JSON."""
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
        return fields

    def entry_count(self) -> int:
        """Return the number of prices and grants, from which a cache estimates the header's memory."""
        return (sum(map(len, self.prices.values())) if self.prices else 0) + len(self.grants or ())


NO_HEADER = Header()

HEADER_FIELDS = ("charge", "count", "prices", "grants", "spending", "books")
"""The fields of a Header, in the order of its arguments."""

UNIQUE_HEADER_MARK = b'"at":'
"""An encoded header that contains this states a time, so no other record is likely to have an equal one."""


@valueclass
class Record:
    """The value of a key at one revision. It is immutable and may be shared between tasks.

    `body` is the object's JSON without `resourceVersion`. `metadata` directly follows `apiVersion` and
    `kind` (see `encode_body`), so that the version can be inserted without decoding. Ledgers that are not
    API objects have the body `{}`.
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
        """Decode the object, with its resourceVersion. The caller may change the result."""
        decoded: Object = orjson.loads(self.body)
        metadata = decoded.get("metadata")
        if metadata is not None:
            metadata["resourceVersion"] = str(self.resource_version)
        return decoded

    def json(self) -> bytes:
        """Return the object's JSON with its resourceVersion, without decoding."""
        return splice_version(self.body, self.resource_version)

    def json_parts(self) -> tuple[bytes, memoryview]:
        """Return `json()` in two parts; the second is a view of `body`, not a copy."""
        at = self.body.index(_METADATA) + len(_METADATA)
        head = b'%b"resourceVersion":"%d",' % (self.body[:at], self.resource_version)
        return head, memoryview(self.body)[at:]


_METADATA = b'"metadata":{'


def splice_version(body: bytes, resource_version: int) -> bytes:
    """Insert `metadata.resourceVersion` into a `body` made by `encode_body`."""
    return body.replace(_METADATA, b'"metadata":{"resourceVersion":"%d",' % resource_version, 1)


def encode_body(obj: Object) -> bytes:
    """Encode an object as the body of a record: apiVersion, kind and metadata first, no version.

    `metadata` must not be empty; a stored object has at least a name.
    """
    ordered = {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": None, **obj}
    metadata = ordered["metadata"] = obj["metadata"].copy()
    metadata.pop("resourceVersion", None)
    return shrink_to_fit(orjson.dumps(ordered))
