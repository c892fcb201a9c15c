"""Requires a confirmation when a price in a Meter or a CloudProfile is raised more than tenfold.

A new price immediately applies to everything that is running, so a misplaced decimal point can spend a
month's budget in seconds. The confirmation is an annotation, because every tool can write one. (Deleting a
Shoot is confirmed in the same way.) The annotation lists the new prices, separated by commas:

    confirmation.garden.sapcloud.io/prices: requests.cpu=0.5,requests.memory=0.06/1Gi

An entry only counts in the request that adds it. It is therefore safe to leave the annotation in a manifest:
it won't confirm a later increase, even one to the same price.
"""

from fractions import Fraction
from typing import Final

from apis.group import GROUP
from apis.meta import field_errors
from apis.meta.field_errors import FieldError, go_quote
from apis.meta.unstructured import text_at
from apis.meta.values import Object, ReadOnlyObject

PRICE_CONFIRMATION: Final = f"confirmation.{GROUP}/prices"

CONFIRMATION_DOC: Final = f"Raising it more than tenfold must be confirmed with the annotation `{PRICE_CONFIRMATION}`."

_MAX_FACTOR: Final = 10


def is_steep(old_rate: Fraction | int, new_rate: Fraction | int) -> bool:
    """Returns whether a price rises more than tenfold, and so needs a confirmation.

    This includes any increase from zero.
    """
    return new_rate > _MAX_FACTOR * old_rate


def confirmation_entry(name: str, price: str) -> str:
    """Returns the annotation entry that confirms a new price for a metric, machine type or volume type."""
    return f"{name}={price}".replace(",", "")


def confirmation_errors(
    path: str, name: str, *, old_price: str, new_price: str, new: Object, old: Object
) -> list[FieldError]:
    """Returns an error unless the update confirms the new price at `path`.

    Call this for a price that rises more than tenfold.

    The error has the type `FieldValueForbidden`. No other error about a price's amount has this type, so
    clients can tell that a confirmation is needed.
    """
    entry = confirmation_entry(name, new_price)
    if entry in confirmed_entries(old):
        next_step = (
            f"The annotation {PRICE_CONFIRMATION} already had the entry {go_quote(entry)}, so it does not "
            "confirm this change. If the new price is right, remove the annotation, then add it again"
        )
    elif entry in confirmed_entries(new):
        return []
    else:
        next_step = (
            f"If the new price is right, add {go_quote(entry)} to the comma-separated annotation {PRICE_CONFIRMATION}"
        )
    detail = (
        f"the price of {name} would rise more than tenfold, from {old_price} to {new_price}. "
        f"{next_step} in the same request as the price"
    )
    return [field_errors.forbidden(path, detail)]


def confirmed_entries(obj: ReadOnlyObject) -> set[str]:
    """Returns the entries in the price confirmation annotation of a Meter or CloudProfile."""
    annotation = text_at(obj, "metadata", "annotations", PRICE_CONFIRMATION)
    return {entry.strip() for entry in annotation.split(",")}
