"""Reconciles the meter's Secret and webhook configuration, and checks whether kube-apiserver calls the webhook.

All replicas do this, without a leader. They compute the same objects, and write them with compare-and-swap.

The *emergency switch* turns off enforcement. It is an annotation on the webhook configuration, so it works
even if the quota server and the meter are down. While it is set, the configuration is kept without webhooks.
A replica may not have seen the annotation yet, but it can't put the webhooks back, because its
compare-and-swap fails.
"""

import asyncio
import logging
import math
import re
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.metering.meter_status import is_emergency
from apis.meta.values import Object
from quotaapi.kube.api_client import APPLY, MERGE_PATCH, KubeClient
from quotaapi.kube.controller_loop import FIRST_RETRY_SECONDS, Again, ControllerLoop
from quotaapi.kube.errors import Conflict, KubeError
from quotaapi.kube.informer import Informer
from quotaapi.kube.kube_api import ADMISSION_TIMEOUT_SECONDS
from quotaapi.kube.objects import find, owner_references, remove
from quotaapi.meter.installation import configuration
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION, Installation, InstallationError
from quotaapi.meter.installation.credentials import TOKEN_RENEWAL_SECONDS, WebhookSecret
from quotaapi.meter.installation.endpoints import ServingCertificate
from quotaapi.meter.installation.repairs import FIELD_MANAGER, OPT_OUTS, Repairs
from quotaapi.meter.service import MeterService

_log = logging.getLogger(__name__)

_CHECK_SECONDS: Final = 30.0
_SETTLE_SECONDS: Final = 1.0
"""The time to wait for all kube-apiservers to load a new configuration.

A successful probe isn't enough, because it only reaches one of them.
"""

_PAUSE_SECONDS: Final = 0.2
"""The pause before each reconciliation, which lets all replicas see a change of the Meters first."""

_FAULT_LENGTH: Final = 500

_TOLERATED_FAILURES: Final = 1
"""The number of consecutive failures to ignore, because a probe may be sent to a replica that has just crashed."""

_MANAGER: Final = {"fieldManager": FIELD_MANAGER}


class WebhookReconciler:
    """Installs and repairs the webhook, renews its credentials, and tells `service` when the webhook is active."""

    def __init__(
        self,
        client: KubeClient,
        installation: Installation,
        service: MeterService,
        certificate: ServingCertificate,
        clock: Callable[[], datetime],
    ) -> None:
        self._client = client
        self._installation = installation
        self._service = service
        self._certificate = certificate
        self._clock = clock
        self._credentials = WebhookSecret()
        self._installed_token = ""
        self._replaced_token = ""
        self._replaced_until = 0.0
        self._fingerprint = ""
        self._settled_at = 0.0
        self._proven: Mapping[str, list[Object]] = {}
        """The webhooks that a probe has confirmed to be active in kube-apiserver."""
        self._fault = ""
        self._failures = 0
        self._repairs = Repairs()
        self._loop: ControllerLoop[str] = ControllerLoop(
            "meter-webhook", self._reconcile, expected=(InstallationError,), longest_retry_seconds=5
        )

    @property
    def has_credentials(self) -> bool:
        return bool(self._credentials.key)

    def accepts(self, token: str) -> bool:
        """Reports whether a token is valid.

        Tokens normally expire, but a token stays valid for as long as the installed webhook configuration
        contains it.
        """
        is_token = self._credentials.is_token
        now = self._clock()
        if not is_token(token, now, math.inf):
            return False
        is_just_replaced = token == self._replaced_token and time.monotonic() < self._replaced_until
        return token == self._installed_token or is_just_replaced or is_token(token, now)

    def enqueue(self) -> None:
        """Schedules a check of the Secret and the webhook configuration. Call this when the Meters have changed."""
        self._loop.add(self._installation.name, _PAUSE_SECONDS)

    async def run(self) -> None:
        """Runs until cancelled."""
        installation = self._installation
        async with asyncio.TaskGroup() as tasks:
            for collection in (installation.secrets, configuration.CONFIGURATIONS):
                own = f"metadata.name={installation.name}"
                tasks.create_task(Informer(self._client, collection, bool, updated=self.enqueue, selector=own).run())
            self._loop.add(installation.name)
            await self._loop.run()

    async def _reconcile(self, _name: str) -> Again:
        try:
            seconds = await self._sync()
        except Conflict:
            return _PAUSE_SECONDS
        except (InstallationError, KubeError) as error:
            self._failures += 1
            if self._failures <= _TOLERATED_FAILURES:
                return FIRST_RETRY_SECONDS
            # An error about the configuration may quote the token, which must not appear in the log or the
            # status.
            self._fault = re.sub(r"/(review|probe)/[\w-]+", "", str(error))[:_FAULT_LENGTH]
            self._report({})
            raise InstallationError(f"the webhook is not active: {self._fault}") from None
        self._failures = 0
        return seconds

    async def _sync(self) -> float:
        stored = await find(self._client, self._installation.configuration_path)
        is_switched_on = self._service.set_emergency(is_emergency(stored))
        owners = await owner_references(self._client, self._installation.owner)
        if owners is None:
            raise InstallationError(f"the ClusterRole {self._installation.owner} named by --owner does not exist")
        await self._sync_secret(owners)
        token = configuration.token_in((stored or {}).get("webhooks") or [])
        if token != self._installed_token:
            self._replaced_token = self._installed_token
            self._installed_token = token
            self._replaced_until = time.monotonic() + configuration.TIMEOUT_SECONDS
        if stored and is_switched_on:
            await self._remove_webhooks(stored)
            return _CHECK_SECONDS
        if not self._service.is_current:
            return _CHECK_SECONDS  # An empty list of Meters would remove the webhook.
        webhooks = configuration.meter_webhooks(self._service.resources, self._installation)
        dispute = await self._sync_configuration(stored, webhooks, owners)
        if (left := self._settled_at - time.monotonic()) > 0:
            return left
        self._certificate.serve(self._credentials.certificate)
        if dispute:
            raise InstallationError(dispute)
        if webhooks:
            await probe(self._client, self._installation.secret_path, self._fingerprint)
        if webhooks.keys() != self._proven.keys():
            _log.info("the webhook is active for %s", ", ".join(webhooks) or "no Meter")
        self._fault = ""
        self._report(webhooks)
        return _CHECK_SECONDS

    async def _remove_webhooks(self, stored: Object) -> None:
        self._report({})
        if stored.get("webhooks"):
            path = self._installation.configuration_path
            await self._client.request("PUT", path, stored | {"webhooks": []}, query=_MANAGER)

    async def _sync_secret(self, owners: Sequence[Object]) -> None:
        path = self._installation.secret_path
        stored = await find(self._client, path) or await self._create(path, "v1", "Secret", owners)
        found = WebhookSecret.of_secret(stored.get("data") or {})
        # If the Secret was deleted, restore its previous content so that no review fails.
        known = found if found.key else self._credentials
        wanted = known.renewed(self._installation.host, self._clock())
        desired = self._marked(stored, owners) | {"data": wanted.secret_data()}
        if desired != stored:
            await self._client.request("PUT", path, desired, query=_MANAGER, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)
        self._credentials = wanted
        # A renewed certificate is normally served only after kube-apiserver has its CA. Switch now only if
        # the CA bundle doesn't cover the current certificate.
        if not wanted.trusts(self._certificate.served):
            self._certificate.serve(wanted.certificate)

    async def _sync_configuration(
        self, stored: Object | None, webhooks: Mapping[str, list[Object]], owners: Sequence[Object]
    ) -> str:
        """Writes the configuration if it differs. Returns the reason if that has to wait, or else an empty string."""
        path = self._installation.configuration_path
        if not webhooks:
            if stored:
                await remove(self._client, path)
            return ""
        token = self._installed_token
        self._forget_damaged((stored or {}).get("webhooks") or [], token)
        if not self._credentials.is_token(token, self._clock(), TOKEN_RENEWAL_SECONDS):
            token = self._credentials.token(self._clock())
        kind = "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
        stored = stored or await self._create(path, *kind, owners)
        content = (
            [webhook for pair in webhooks.values() for webhook in pair],
            self._installation,
            self._credentials.certificate.ca_bundle,
        )
        desired = self._marked(stored, owners)
        desired["webhooks"] = configuration.webhooks(*content, token)
        desired["metadata"]["annotations"].update(OPT_OUTS)
        fingerprint = configuration.fingerprint(*content)
        if desired != stored:
            is_repair = fingerprint == self._fingerprint
            if is_repair and (dispute := self._repairs.begin(stored, time.monotonic())):
                return dispute
            await self._client.request("PUT", path, desired, query=_MANAGER)
        if desired != stored or fingerprint != self._fingerprint:
            self._fingerprint = fingerprint
            self._settled_at = time.monotonic() + _SETTLE_SECONDS
        return ""

    def _forget_damaged(self, found: Sequence[Object], token: str) -> None:
        """Stops reporting webhooks as active if someone has changed or removed them."""
        address = self._installation.client_config(f"/review/{token}", b"")
        intact = [
            {field: value for field, value in webhook.items() if field != "clientConfig"}
            for webhook in found
            if webhook["clientConfig"] | {"caBundle": ""} == address
        ]
        proven = self._proven.items()
        self._report({name: pair for name, pair in proven if all(webhook in intact for webhook in pair)})

    def _report(self, proven: Mapping[str, list[Object]]) -> None:
        self._proven = proven
        resources = self._service.resources
        needed = configuration.meter_webhooks(resources, self._installation)
        self._service.set_in_force(
            {
                resource.name: resource.generation
                for resource in resources
                if resource.name in proven and proven[resource.name] == needed.get(resource.name)
            },
            self._fault,
        )

    async def _create(self, path: str, version: str, kind: str, owners: Sequence[Object]) -> Object:
        """Creates an empty object at `path`, and returns the stored object.

        If another replica has already created the object, that one is returned.

        It uses server-side apply rather than a POST, because RBAC can't restrict a POST to a single name.
        """
        # Unless the object starts with a managed field, kube-apiserver never records who edits it.
        stub = self._marked(
            {"apiVersion": version, "kind": kind, "metadata": {"name": self._installation.name}}, owners
        )
        response = await self._client.request(
            "PATCH", path, stub, query=_MANAGER, content_type=APPLY, timeout_seconds=ADMISSION_TIMEOUT_SECONDS
        )
        return dict(response.body)

    def _marked(self, stored: Object, owners: Sequence[Object]) -> Object:
        """Returns a copy of the object with the cluster annotation and the owner references added."""
        metadata = dict(stored["metadata"])
        cluster = {CLUSTER_ANNOTATION: self._installation.cluster}
        metadata["annotations"] = metadata.get("annotations", {}) | cluster
        if owners:
            metadata["ownerReferences"] = owners
        return stored | {"metadata": metadata}


async def probe(client: KubeClient, secret_path: str, fingerprint: str) -> None:
    """Checks with a dry run on the meter's Secret that kube-apiserver calls the webhooks with this fingerprint.

    Raises InstallationError or KubeError if the check fails.
    """
    dry_run = {"dryRun": "All"}
    response = await client.request(
        "PATCH", secret_path, {}, query=dry_run, content_type=MERGE_PATCH, timeout_seconds=ADMISSION_TIMEOUT_SECONDS
    )
    if fingerprint not in response.warnings:
        raise InstallationError("kube-apiserver is not calling the webhooks of the current configuration")
