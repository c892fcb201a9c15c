"""Validating admission that a controller only gets past if it does not wait for one object."""

import asyncio

from admission.attributes import Attributes
from apis.meta import errors


class BlockingWebhook:
    """Is silent about the object "blocked" until it has allowed so many `others`, and then fails."""

    def __init__(self, others: int) -> None:
        self.blocks = True
        self._others = others
        self._others_done = asyncio.Event()

    async def validate(self, attributes: Attributes) -> None:
        if self.blocks and attributes.name == "blocked":
            await asyncio.wait_for(self._others_done.wait(), 60)
            raise errors.internal_error("failed calling webhook")
        self._others -= 1
        if not self._others:
            self._others_done.set()
