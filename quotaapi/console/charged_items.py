"""Converts listed Shoots and claims into the items of a UsageReport's `objects`.

Members list what is charged, and sponsors read reports. With this, the views need to know only one form.
"""

import re
from collections.abc import Mapping
from typing import Final

from admission.plugins.created_by import CREATED_BY
from admission.shoots.lifetimes import expiration_of
from apis.garden.v1beta1.register import QUOTA_CLAIM, SHOOT
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object

_METADATA: Final = ("namespace", "name", "uid", "creationTimestamp", "deletionTimestamp")


def table_rows(table: Object) -> list[Object]:
    """Returns the rows of the server's Table: the cells by the name of their column, and `metadata`."""
    names = [column["name"] for column in table["columnDefinitions"]]
    return [
        dict(zip(names, row["cells"], strict=True), metadata=row["object"]["metadata"])
        for row in table["rows"] or ()
    ]


def shoot_item(row: Object) -> Object:
    """Converts one of the `table_rows` of Shoots. Only the Table tells members a Shoot's charge."""
    expires = expiration_of(row)
    fields = {
        "binding": row["Binding"],
        "createdBy": text_at(row, "metadata", "annotations", CREATED_BY),
        "expires": expires and format_rfc3339(expires),
    }
    charged = dict(re.findall(r"([^\s,]+): ~?([^\s,]+)", row["Charge"] or ""))
    return _item(SHOOT.kind, row, charged, fields)


def claim_item(claim: Object) -> Object:
    fields = {
        "binding": text_at(claim, "spec", "secretBindingRef", "name"),
        "expires": text_at(claim, "spec", "expirationTime"),
        "objectRef": dict_at(claim, "spec", "objectRef"),
        "shootRef": dict_at(claim, "spec", "shootRef"),
    }
    return _item(QUOTA_CLAIM.kind, claim, dict_at(claim, "status", "charged"), fields)


def _item(kind: str, obj: Object, charged: Mapping[str, str], fields: Object) -> Object:
    metadata = {name: obj["metadata"][name] for name in _METADATA if name in obj["metadata"]}
    present = {name: value for name, value in fields.items() if value}
    return {"kind": kind, "metadata": metadata, **present, "charged": dict(charged)}
