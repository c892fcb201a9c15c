"""Calls mutating webhooks one after the other, each with the result of the one before.

If one changes the object, the built-in mutating plugins run again, and a second round begins. It calls the webhooks with
`reinvocationPolicy: IfNeeded` whose object has changed since their call. Unlike in kube-apiserver, the built-in plugins
also follow the second round, so that no webhook has the last word on a shoot's creator or lifetime.
"""

from collections.abc import Sequence

from admission.attributes import Attributes, DeleteAttributes, WriteAttributes
from admission.interface import MutatingPlugin
from apis.meta import trace
from apis.meta.encoding import codec
from quotaapi.webhooks.caller import Invocation, WebhookCaller
from quotaapi.webhooks.configured import ConfiguredWebhooks, Webhook


class MutatingAdmissionWebhook:
    """`built_in`: the mutating plugins that precede this one."""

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
        changes = 0
        changes_seen: dict[Webhook, int] = {}
        for webhook in self._webhooks.all():
            if await self._webhooks.matches(webhook, attributes):
                changes += await self._call(Invocation(webhook, attributes, 0, webhook.index))
                if webhook.reinvocable:
                    changes_seen[webhook] = changes
        if not changes or isinstance(attributes, DeleteAttributes):
            return
        changes += await self._run_built_in(attributes)
        checked = changes
        for webhook, seen in changes_seen.items():
            if seen < changes and await self._webhooks.matches(webhook, attributes):
                changes += await self._call(Invocation(webhook, attributes, 1, webhook.index))
        if checked < changes:
            await self._run_built_in(attributes)

    async def _call(self, invocation: Invocation) -> bool:
        """Whether the webhook has changed the object."""
        attributes, new = invocation.attributes, None
        try:
            new = await self._caller.call(invocation)
        finally:
            value = invocation.annotation_value(mutated=new is not None)
            trace.annotate(invocation.annotation_key("mutation"), value)
        if new is None or attributes.obj is None:
            return False
        if not attributes.unpatched:
            attributes.unpatched.update(attributes.obj)
        attributes.obj.clear()
        attributes.obj.update(new)
        return True

    async def _run_built_in(self, attributes: WriteAttributes) -> bool:
        """Whether they have changed the object."""
        before = codec.encode_sorted(attributes.obj)
        for plugin in self._built_in:
            await plugin.admit(attributes)
        return codec.encode_sorted(attributes.obj) != before
