"""Calls a single webhook. Both the mutating and the validating plugin use this module."""

import logging
import time
from collections import Counter

from admission.attributes import Attributes, DeleteAttributes
from admission.chain import ADMISSION_SECONDS
from apis.meta import errors, metrics, trace
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.types.names import label_key
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.registry.metadata import new_uid
from quotaapi.apiserver.webhooks.configured import ConfiguredWebhook
from quotaapi.apiserver.webhooks.https_client import WebhookClient
from quotaapi.apiserver.webhooks.patching import patched
from quotaapi.apiserver.webhooks.review import (
    JSON_PATCH,
    AdmissionResponse,
    CallError,
    admission_review,
    parse_response,
)

_log = logging.getLogger(__name__)

_DURATION = metrics.histogram(
    "apiserver_admission_webhook_admission_duration_seconds",
    "Duration of one call to a mutating (admit) or validating webhook, in seconds.",
    ("name", "type", "operation", "rejected"),
    buckets=(*ADMISSION_SECONDS, 10, 25),
    stability="STABLE",
)
_REQUESTS = metrics.counter(
    "apiserver_admission_webhook_request_total",
    "Number of calls to admission webhooks.",
    ("name", "type", "operation", "code", "rejected"),
)
_REJECTIONS = metrics.counter(
    "apiserver_admission_webhook_rejection_count",
    "Number of API requests that a webhook denied (no_error), or that were refused because the "
    "call to the webhook failed.",
    ("name", "type", "operation", "error_type", "rejection_code"),
)
_FAIL_OPEN = metrics.counter(
    "apiserver_admission_webhook_fail_open_count",
    "Number of failed calls to webhooks with failurePolicy Ignore.",
    ("name", "type"),
)


@valueclass
class Invocation:
    """One call to a webhook.

    `round` is 0 for the first call, and 1 if the webhook is being reinvoked. `index` is the webhook's
    position in the list of mutating or validating webhooks. Both numbers appear in the keys of the call's
    audit annotations, as in `round_0_index_2`.
    """

    webhook: ConfiguredWebhook
    attributes: Attributes
    round: int
    index: int

    def annotation_key(self, topic: str) -> str:
        return f"{topic}.webhook.admission.k8s.io/round_{self.round}_index_{self.index}"

    def annotation_value(self, **fields: object) -> str:
        names = {"configuration": self.webhook.configuration, "webhook": self.webhook.name}
        return codec.encode({**names, **fields}).decode()


class WebhookCaller:
    """Calls webhooks, and applies their responses and failure policies.

    If a webhook already has `max_calls` calls outstanding, further requests get a 429. This applies even with
    `failurePolicy: Ignore`, because anyone could otherwise bypass the webhook by flooding it with requests.
    """

    def __init__(self, client: WebhookClient, offload: ThreadOffload, max_calls: int) -> None:
        self._max_calls = max_calls
        self._client = client
        self.offload = offload
        self._unanswered: Counter[tuple[str, str]] = Counter()

    def waiting(self) -> int:
        """Estimates how many API requests are waiting for a webhook.

        These requests are exempt from the in-flight limit.

        The estimate is the number of unanswered calls to the busiest webhook. A sum over all webhooks would
        be too high, because one request can wait for several webhooks at once.
        """
        return max(self._unanswered.values()) if self._unanswered else 0

    async def call(self, invocation: Invocation) -> Object | None:
        """Calls a webhook, and returns the patched object, or None if the webhook changed nothing.

        Raises StatusError if the request must be refused.
        """
        webhook = invocation.webhook
        started = time.monotonic()
        try:
            response, size = await self._exchange(webhook, invocation.attributes)
            new = await self._apply(invocation, response, size)
        except CallError as error:
            failed = f"failed calling webhook {go_quote(webhook.name)}: {error}"
            _log.warning("%s (failing %s)", failed, "open" if webhook.fails_open else "closed")
            if not webhook.fails_open:
                self._count(invocation, started, error.code, "calling_webhook_error")
                raise errors.internal_error(failed) from None
            self._count(invocation, started, error.code)
            _FAIL_OPEN.labels(webhook.name, _type_label(webhook)).inc()
            topic = "failed-open.mutation" if webhook.mutating else "failed-open.validating"
            trace.annotate(invocation.annotation_key(topic), webhook.name)
            return None
        except StatusError:
            self._count(invocation, started, 0, "apiserver_internal_error")
            raise
        if response.denial is not None:
            self._count(invocation, started, response.denial.code, "no_error")
            raise response.denial
        self._count(invocation, started, 200)
        return new

    async def _exchange(self, webhook: ConfiguredWebhook, attributes: Attributes) -> tuple[AdmissionResponse, int]:
        """Sends an AdmissionReview to the webhook. Returns its response, and the size of the review in bytes."""
        who = f"admission webhook {go_quote(webhook.name)}"
        key = (webhook.name, webhook.url)
        if attributes.dry_run and not webhook.supports_dry_run:
            raise errors.bad_request(f"{who} does not support dry run")
        if self._unanswered[key] >= self._max_calls:
            raise errors.too_many_requests(f"Too many requests are waiting for {who}, please try again later.")
        review = admission_review(attributes, new_uid(), webhook.review_versions)
        request = codec.encode(review)
        self._unanswered[key] += 1
        try:
            body = await self._client.post(webhook, request)
        finally:
            self._unanswered -= Counter([key])  # Removes the key when it reaches zero.
            trace.step(f"webhook {webhook.name}")
        response = await self.offload.run_if_large(
            len(body), parse_response, body, review, webhook.name, mutating=webhook.mutating
        )
        return response, len(request)

    async def _apply(self, invocation: Invocation, response: AdmissionResponse, size: int) -> Object | None:
        name = invocation.webhook.name
        attributes = invocation.attributes
        patch = response.patch
        attributes.warnings.extend(response.warnings)
        for key, value in response.audit_annotations.items():
            if faults := label_key(f"{name}/{key:.100}"):
                _log.warning("webhook %s: audit annotation %.100r is dropped: %s", name, key, faults[0])
            else:
                trace.annotate(f"{name}/{key}", value)
        if patch is None:
            return None
        if isinstance(attributes, DeleteAttributes):
            raise errors.internal_error(
                f"admission webhook {go_quote(name)} attempted to modify the object, "
                "which is not supported for this operation"
            )
        new = await self.offload.run_if_large(size + patch.size, patched, attributes, patch, name)
        if (noted := trace.current()) is not None and noted.records_body:
            operations = [dict(sorted(operation.items())) for operation in response.operations]
            value = invocation.annotation_value(patch=operations, patchType=JSON_PATCH)
            trace.annotate(invocation.annotation_key("patch"), value)
        return new

    def _count(self, invocation: Invocation, started: float, code: int, error_type: str = "") -> None:
        """Records a call in the metrics. `error_type` is empty unless the request is refused."""
        webhook = invocation.webhook
        labels = webhook.name, _type_label(webhook), invocation.attributes.operation
        rejected = "true" if error_type else "false"
        shown_code = str(min(code, 600))
        _DURATION.labels(*labels, rejected).observe(time.monotonic() - started)
        _REQUESTS.labels(*labels, shown_code, rejected).inc()
        if error_type:
            _REJECTIONS.labels(*labels, error_type, shown_code).inc()


def _type_label(webhook: ConfiguredWebhook) -> str:
    return "admit" if webhook.mutating else "validating"
