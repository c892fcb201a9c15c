"""A validating webhook that hangs on one object, to test that a controller keeps processing the other objects."""

import asyncio

from admission.attributes import Attributes
from apis.meta import errors


class BlockingWebhook:
    """Blocks requests for the object named "blocked" until it has allowed `others` other requests, then fails them."""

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
