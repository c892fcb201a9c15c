"""Schemas for fields that many kinds share: the names of other objects, and conditions."""

from apis.meta.schema.structural import Format, Integer, ListOf, ListType, String, Struct


def object_name(doc: str = "", *, immutable: bool = False) -> String:
    """Returns the schema for a field that contains the name of another object.

    The name must be a valid DNS subdomain, because it becomes part of a storage key.
    """
    return String(doc=doc, format=Format.DNS_SUBDOMAIN, immutable=immutable)


def namespace_name(doc: str = "") -> String:
    return String(doc=doc, format=Format.DNS_LABEL)


def conditions(doc: str) -> ListOf:
    """Returns the schema of a list of metav1.Conditions, which may also have a `lastUpdateTime`."""
    condition = Struct(
        doc="One aspect of the state, as reported by a controller.",
        fields={
            "type": String(
                doc="The type of the condition, in CamelCase or as example.com/CamelCase.",
                pattern=r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?"
                r"(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$",
                max_length=316,
            ),
            "status": String(
                doc="The status of the condition: `True`, `False` or `Unknown`.", enum=("True", "False", "Unknown")
            ),
            "observedGeneration": Integer(doc="The metadata.generation that the condition is based on.", minimum=0),
            "lastTransitionTime": String(doc="The time at which the status last changed.", format=Format.DATE_TIME),
            "lastUpdateTime": String(
                doc="The time at which the status or the reason last changed. Not every controller sets it.",
                format=Format.DATE_TIME,
            ),
            "reason": String(
                doc="The reason for the last change, as one word in CamelCase.",
                pattern=r"^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$",
                min_length=1,
                max_length=1024,
            ),
            "message": String(doc="A human-readable explanation.", max_length=32768),
        },
        required=("type", "status", "lastTransitionTime", "reason", "message"),
    )
    return ListOf(doc=doc, items=condition, semantics=ListType.MAP, keys=("type",))
