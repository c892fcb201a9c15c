"""Performs content negotiation based on the Accept and Content-Type headers.

Clients send the same few header values over and over, so the results are cached by header text.
"""

from collections.abc import Sequence
from enum import StrEnum
from functools import lru_cache

from apis.meta import errors
from apis.meta.values import valueclass

JSON = "application/json"
YAML = "application/yaml"
MEDIA_TYPES = (JSON, YAML)

_LONGEST_REMEMBERED = 512
"""The maximum length of an Accept header whose result is cached. This limits the cache's memory usage."""
_MAX_CLAUSES = 100
"""How many clauses of an Accept header are read. The rest are ignored, as a header could contain 32,000."""


class Shape(StrEnum):
    """The form in which an object is returned.

    The object is either sent as it is, or converted to another type, such as a Table.
    """

    OBJECT = ""
    TABLE = "Table"
    METADATA = "PartialObjectMetadata"
    METADATA_LIST = "PartialObjectMetadataList"


@valueclass
class Representation:
    """The media type and shape of a response.

    If the shape isn't OBJECT, the response is a meta.k8s.io type such as Table, and `version` is that type's
    API version.
    """

    media_type: str = JSON
    shape: Shape = Shape.OBJECT
    version: str = "v1"

    @property
    def plain(self) -> bool:
        """Whether the stored JSON can be sent unchanged."""
        return self.media_type == JSON and self.shape is Shape.OBJECT

    @property
    def yaml(self) -> bool:
        return self.media_type == YAML


_PLAIN = Representation()


def accepted(header: str) -> Representation:
    """Returns the best representation that the Accept header allows. Raises 406 if there is none."""
    if not header or header == JSON:
        return _PLAIN
    found = _remembered(header) if len(header) <= _LONGEST_REMEMBERED else _negotiate(header)
    if found is None:
        raise errors.not_acceptable(MEDIA_TYPES)
    return found


@lru_cache(maxsize=256)
def _remembered(header: str) -> Representation | None:
    return _negotiate(header)


def _negotiate(header: str) -> Representation | None:
    for clause in clauses(header):
        media_type = _media_type(clause.media_range)
        if clause.quality > 0 and media_type:
            shape = clause.parameters.get("as", "")
            if not shape:
                return Representation(media_type)
            if (known := _shape(clause.parameters)) is not None:
                return Representation(media_type, known, clause.parameters.get("v", "v1"))
    return None


@valueclass
class Clause:
    """One of the alternatives in an Accept header. The media range and parameter names are in lower case."""

    media_range: str
    quality: float
    parameters: dict[str, str]


def clauses(header: str) -> list[Clause]:
    """Returns the alternatives in an Accept header, most preferred first."""
    found = [_clause(text) for text in header.split(",")[:_MAX_CLAUSES]]
    found.sort(key=lambda clause: -clause.quality)  # Ties keep the client's order.
    return found


def _clause(text: str) -> Clause:
    media_range, *rest = (part.strip() for part in text.split(";"))
    parameters = {}
    for part in rest:
        key, _, value = part.partition("=")
        parameters[key.strip().lower()] = value.strip().strip('"')
    try:
        quality = float(parameters.pop("q", "1"))
    except ValueError:
        quality = 1.0
    return Clause(media_range.lower(), quality, parameters)


def _media_type(media_range: str) -> str:
    """Returns the media type to use for a range such as `application/*`.

    The result is empty if the server supports no type in that range.
    """
    if media_range in ("*/*", "application/*", "*"):
        return JSON
    return media_range if media_range in MEDIA_TYPES else ""


def _shape(parameters: dict[str, str]) -> Shape | None:
    if parameters.get("g") != "meta.k8s.io" or parameters.get("v") not in ("v1", "v1beta1"):
        return None
    try:
        return Shape(parameters["as"])
    except ValueError:
        return None


def streamed(header: str) -> Representation:
    """Returns the representation to use for a watch, based on the Accept header.

    A watch is always sent as lines of JSON, because YAML has no framing to separate the events. Raises a 406
    error if the client doesn't accept JSON.
    """
    found = accepted(header)
    if not found.yaml:
        return found
    without = ",".join(part for part in header.split(",") if YAML not in part.lower())
    if not without.strip():
        raise errors.not_acceptable((JSON,))
    return streamed(without)


def body_type(header: str, allowed: Sequence[str], default: str = JSON) -> str:
    """Returns the media type in a Content-Type header, or `default` if the header is empty.

    Raises a 415 error if the type isn't in `allowed`.
    """
    if header in allowed:
        return header
    media_type = header.partition(";")[0].strip().lower()
    if not media_type:
        media_type = default
    if media_type not in allowed:
        raise errors.unsupported_media_type(allowed)
    return media_type
