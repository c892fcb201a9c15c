"""The admission plugins that call mutating and validating webhooks."""

import asyncio
from collections.abc import Sequence

from admission.attributes import Attributes, DeleteAttributes
from admission.interface import MutatingPlugin
from apis.meta import trace
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from quotaapi.apiserver.webhooks.caller import Invocation, WebhookCaller
from quotaapi.apiserver.webhooks.configured import ConfiguredWebhook, ConfiguredWebhooks
from quotaapi.apiserver.webhooks.patching import adopt, draft_of


class MutatingAdmissionWebhook:
    """Calls mutating webhooks in turn, each with the result of the previous one.

    If one changes the object, the `built_in` mutating plugins run again, and a second round calls the webhooks with
    `reinvocationPolicy: IfNeeded` whose object has changed since their call. Unlike in kube-apiserver, the built-in
    plugins also follow the second round, so that no webhook has the last word on the fields that they set.
    """

    def __init__(
        self,
        webhooks: ConfiguredWebhooks,
        caller: WebhookCaller,
        built_in: Sequence[MutatingPlugin],
    ) -> None:
        self._webhooks = webhooks
        self._caller = caller
        self._built_in = built_in

    async def admit(self, attributes: Attributes) -> None:
        webhooks = self._webhooks.all()
        for first, webhook in enumerate(webhooks):
            if await self._webhooks.selects(webhook, attributes):
                await self._dispatch(webhooks[first:], attributes)
                return

    async def _dispatch(
        self, webhooks: Sequence[ConfiguredWebhook], attributes: Attributes
    ) -> None:
        changes = 0
        changes_seen: dict[ConfiguredWebhook, int] = {}
        draft = await self._draft(attributes)
        for webhook in webhooks:
            if await self._webhooks.matches(webhook, draft):
                changes += await self._call(Invocation(webhook, draft, 0, webhook.index))
                if webhook.reinvocable:
                    changes_seen[webhook] = changes
        if not changes:
            return
        changes += await self._adopt(attributes, draft)
        adopted = changes
        draft = await self._draft(attributes)
        for webhook, seen in changes_seen.items():
            if seen < changes and await self._webhooks.matches(webhook, draft):
                changes += await self._call(Invocation(webhook, draft, 1, webhook.index))
        if adopted < changes:
            await self._adopt(attributes, draft)

    async def _draft(self, attributes: Attributes) -> Attributes:
        if isinstance(attributes, DeleteAttributes):
            return attributes
        return await self._caller.offload.run_if_large(_size(attributes), draft_of, attributes)

    async def _call(self, invocation: Invocation) -> bool:
        """Calls a webhook, and reports whether it changed the object."""
        attributes = invocation.attributes
        new = None
        try:
            new = await self._caller.call(invocation)
        finally:
            value = invocation.annotation_value(mutated=new is not None)
            trace.annotate(invocation.annotation_key("mutation"), value)
        if new is None or attributes.obj is None:
            return False
        attributes.obj.clear()
        attributes.obj.update(new)
        return True

    async def _adopt(self, attributes: Attributes, draft: Attributes) -> bool:
        """Replaces the object by the draft, runs the built-in plugins, and reports whether they changed it."""
        if isinstance(attributes, DeleteAttributes) or draft.obj is None:
            return False
        await self._caller.offload.run_if_large(_size(draft), adopt, attributes, draft.obj)
        before = codec.encode_sorted(attributes.obj)
        for plugin in self._built_in:
            await plugin.admit(attributes)
        return codec.encode_sorted(attributes.obj) != before


def _size(attributes: Attributes) -> int:
    return len(codec.encode([attributes.obj, attributes.old]))


class ValidatingAdmissionWebhook:
    """Calls validating webhooks in parallel and waits for all, so that no warning is lost. The first refusal wins."""

    def __init__(self, webhooks: ConfiguredWebhooks, caller: WebhookCaller) -> None:
        self._webhooks = webhooks
        self._caller = caller

    async def validate(self, attributes: Attributes) -> None:
        webhooks = self._webhooks.all()
        if not webhooks:
            return
        matching = [each for each in webhooks if await self._webhooks.matches(each, attributes)]
        refusals: list[StatusError] = []

        async def call(invocation: Invocation) -> None:
            try:
                await self._caller.call(invocation)
            except StatusError as refusal:
                refusals.append(refusal)

        async with asyncio.TaskGroup() as calls:
            for index, webhook in enumerate(matching):
                calls.create_task(call(Invocation(webhook, attributes, 0, index)))
        if refusals:
            raise refusals.pop(0)
