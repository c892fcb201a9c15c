"""Predicts with dry runs what will happen when the controllers that lack pods try again."""

import asyncio
from dataclasses import dataclass, field
from typing import Final

from apis.garden.v1beta1.quotas.refusal_causes import objections_of, omission_messages, shortages_of
from apis.meta.unstructured import own_namespace
from quotaapi.console.plugin.why.backoff import Backoff, find_backoffs
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, Refused

_TIMEOUT_SECONDS: Final = 60


@dataclass
class Retries:
    """The waiting controllers, by what would happen to their next pod. Those that others refuse are left out.

    `over_quota` has those that a limit or a budget refuses, and `refused` those that quotaapi refuses for another
    reason, with that reason. If the lists may be incomplete, `error` says why.
    """

    admitted: list[Backoff] = field(default_factory=list)
    over_quota: list[Backoff] = field(default_factory=list)
    refused: list[tuple[Backoff, str]] = field(default_factory=list)
    error: str = ""


async def read_retries(client: KubeClient) -> Retries:
    """Tries the next pod of every waiting controller in the cluster, without creating it."""
    retries = Retries()
    try:
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            async for backoff in find_backoffs(client):
                await _try(client, backoff, retries)
    except TimeoutError:
        retries.error = f"the check stopped after {_TIMEOUT_SECONDS} seconds"
    except KubeError as error:
        retries.error = error.message.strip()
    return retries


async def _try(client: KubeClient, backoff: Backoff, retries: Retries) -> None:
    namespace = own_namespace(backoff.controller)
    try:
        for resource, obj in backoff.next_objects:
            await client.request("POST", resource.path(namespace), obj, query={"dryRun": "All"})
    except Refused as error:
        if objections := [*omission_messages(shortages_of(error.causes)), *objections_of(error.causes)]:
            retries.refused.append((backoff, "; ".join(objections)))
        elif shortages_of(error.causes):
            retries.over_quota.append(backoff)
    except KubeError as error:
        retries.error = f"a dry run for {backoff.title} in {namespace} failed: {error.message.strip()}"
    else:
        retries.admitted.append(backoff)
