"""The mutating webhook that deactivates a new Workload, before Kueue can preempt another team for it.

The chart owns the webhook's configuration, so the meter can't put its own certificate and token there. Instead, the
chart generates both, and stores them in a Secret that the meter reads (docs/decisions.md, "Kueue").
"""

import asyncio
import hmac
from base64 import b64decode, b64encode
from typing import Final

from apis.kubernetes.kueue import DEACTIVATED_LABEL, MESSAGE_ANNOTATION, WEBHOOK_NAME
from apis.meta.encoding import codec
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.https.service_certificate import ServiceCertificate
from quotaapi.kube.errors import KubeError
from quotaapi.kube.informer import Informer
from quotaapi.meter.installation.configuration import Installation
from quotaapi.meter.installation.endpoints import ServingCertificate
from quotaapi.meter.kueue.activation import DEACTIVATIONS
from quotaapi.meter.kueue.budgets import BudgetReader
from quotaapi.meter.kueue.demand import metrics_of
from quotaapi.meter.kueue.workloads import Step, next_step, parse_workload
from quotaapi.meter.service import MeterService

_DEADLINE_SECONDS: Final = 4.0
"""The time limit for one review. The chart gives the webhook a second more."""

_SERVER_SECONDS: Final = 1.0
"""How long to wait for the server before using the budgets that were last seen. The rest is for pricing the pods."""


class WorkloadWebhook:
    """Answers the AdmissionReviews for new Workloads. It never refuses one."""

    def __init__(
        self, service: MeterService, budgets: BudgetReader, installation: Installation, certificate: ServingCertificate
    ) -> None:
        self._service = service
        self._budgets = budgets
        self._certificate = certificate
        self._host = f"{WEBHOOK_NAME}.{installation.namespace}.svc"
        self._tokens = Informer(
            service.context.cluster, installation.secrets, self._load, selector=f"metadata.name={WEBHOOK_NAME}"
        )

    async def run(self) -> None:
        """Follows the Secret until cancelled."""
        await self._tokens.run()

    def accepts(self, token: str) -> bool:
        """Reports whether the token in a request's path is the one in the Secret."""
        known = filter(None, self._tokens.values.values())
        return token.isascii() and any(hmac.compare_digest(token.encode(), own) for own in known)

    async def review(self, review: Object) -> Object:
        """Answers an AdmissionReview.

        Raises ValueError if it can't be decided. kube-apiserver then stores the Workload as it is, and counts the
        failure in its metrics.
        """
        request = review["request"]
        if not text_at(request, "object", "metadata", "namespace"):
            raise ValueError("the AdmissionReview has no Workload")
        try:
            async with asyncio.timeout(_DEADLINE_SECONDS):
                why = await self._obstacle(request["object"])
        except (KubeError, TimeoutError) as error:
            raise ValueError(f"the budgets cannot be checked: {error!r}") from None
        response = {"uid": request["uid"], "allowed": True}
        if why:
            patch = codec.encode(_deactivation(request["object"], why))
            response |= {"patchType": "JSONPatch", "patch": b64encode(patch).decode()}
            if not request.get("dryRun"):
                DEACTIVATIONS.labels("new").inc()
        return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}

    async def _obstacle(self, obj: Object) -> str:
        workload = parse_workload(obj)
        if next_step(workload, lacks_budget=True) is not Step.DEACTIVATE:
            return ""
        budgets = await self._budgets.read_or_recall(workload.key.namespace, _SERVER_SECONDS)
        return budgets.explain(await metrics_of(self._service, obj)) if budgets.spent else ""

    def _load(self, secret: Object) -> bytes:
        """Starts to serve the Secret's certificate, and returns its token."""
        cert, key, token = (b64decode(text_at(secret, "data", name)) for name in ("tls.crt", "tls.key", "token"))
        self._certificate.serve_for(self._host, ServiceCertificate(cert, key))
        return token


def _deactivation(workload: Object, why: str) -> list[Object]:
    """Returns the JSON patch that deactivates and labels a new Workload."""
    metadata = workload["metadata"]
    values = {
        "/spec/active": False,
        "/metadata/labels": {**dict_at(metadata, "labels"), DEACTIVATED_LABEL: "true"},
        "/metadata/annotations": {**dict_at(metadata, "annotations"), MESSAGE_ANNOTATION: why},
    }
    return [{"op": "add", "path": path, "value": value} for path, value in values.items()]
