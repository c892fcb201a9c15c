"""Requires a confirmation when a price in a Meter or a CloudProfile is raised more than tenfold.

A new price immediately applies to everything that is running, so a misplaced decimal point can spend a
month's budget in seconds. The confirmation is an annotation, because every tool can write one. (Deleting a
Shoot is confirmed in the same way.) The annotation lists each old and new price, separated by commas:

    confirmation.garden.sapcloud.io/prices: requests.cpu=0.04:0.5,requests.memory=0.005/1Gi:0.06/1Gi

An entry that is left in a manifest only confirms the same two prices again, although it does so for any nodes.
"""

from collections.abc import Iterable, Iterator
from fractions import Fraction
from typing import Final, NamedTuple

from apis.group import GROUP
from apis.meta import field_errors
from apis.meta.field_errors import FieldError, go_quote
from apis.meta.unstructured import text_at
from apis.meta.values import Object

PRICE_CONFIRMATION: Final = f"confirmation.{GROUP}/prices"

CONFIRMATION_DOC: Final = f"Raising it more than tenfold must be confirmed with the annotation `{PRICE_CONFIRMATION}`."

_MAX_FACTOR: Final = 10


def is_steep(old_rate: Fraction | int, new_rate: Fraction | int) -> bool:
    """Returns whether a price rises more than tenfold, and so needs a confirmation.

    This includes any increase from zero.
    """
    return new_rate > _MAX_FACTOR * old_rate


class SteepIncrease(NamedTuple):
    """A price at `path` that rises more than tenfold. `name` is its metric, machine type or volume type."""

    path: str
    name: str
    old_price: str
    new_price: str

    @property
    def entry(self) -> str:
        """The annotation entry that confirms the increase."""
        return f"{self.name}={self.old_price}:{self.new_price}".replace(",", "")


def confirmation_errors(increases: Iterable[SteepIncrease], new: Object) -> Iterator[FieldError]:
    """Yields an error for each increase that the annotation of a Meter or CloudProfile doesn't confirm."""
    annotation = text_at(new, "metadata", "annotations", PRICE_CONFIRMATION)
    confirmed = {entry.strip() for entry in annotation.split(",")}
    for increase in increases:
        if increase.entry not in confirmed:
            yield field_errors.forbidden(
                increase.path,
                f"the price of {increase.name} would rise more than tenfold, from {increase.old_price} to "
                f"{increase.new_price}. If the new price is right, add {go_quote(increase.entry)} to the "
                f"comma-separated annotation {PRICE_CONFIRMATION}",
            )
