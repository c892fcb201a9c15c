"""The ways in which a user with the role `edit`, or a department admin, can try to overload the servers."""

import asyncio
import random
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from io import BytesIO
from itertools import count, product
from string import ascii_lowercase
from typing import Any, NoReturn
from uuid import uuid4

import aiohttp

from admission.meter_pricing.limited_metrics import MAX_ADDED_NAMES
from admission.quota.model.selection import MAX_CHILD_QUOTAS
from apis.meta.encoding.codec import encode
from apis.meta.values import Object
from tests.helpers.clients.api import Answer, Api
from tests.helpers.kubernetes.metering import create_pod, pods_in
from tests.helpers.objects.builders import a_claim, a_core, a_pod, a_quota, a_request
from tests.helpers.server.process import GROUP_PATH

_OBJECTS = 8
_INVENTED = [f"example.com/{number:011}" for number in range(MAX_ADDED_NAMES)]
_NUMBERS = count()
_PAUSE_SECONDS = 1.0
"""The pause after a refusal. Without it, kube-apiserver and the test itself would use up a small machine's CPUs."""


@dataclass(frozen=True, slots=True)
class Attacker:
    """A tenant and its namespace.

    All attackers share `outcomes`, which counts status codes (a broken connection is 0), and `unanswered`, which a
    request holds until its response begins.
    """

    session: aiohttp.ClientSession
    namespace: str
    outcomes: Counter[int]
    unanswered: asyncio.Semaphore

    @property
    def requests(self) -> str:
        return f"namespaces/{self.namespace}/quotarequests"

    async def send(self, method: str, path: str, **options: Any) -> None:
        url = path if path.startswith("/") else f"{GROUP_PATH}/{path}"
        try:
            async with self.unanswered:
                response = await self.session.request(method, url, **options)
            async with response:
                self.outcomes[response.status] += 1
                await response.read()
            if response.status not in (413, 429, 503):
                return
        except aiohttp.ClientError:
            self.outcomes[0] += 1
        await asyncio.sleep(_PAUSE_SECONDS)

    async def keep_sending(self, flood: Flood, ramp_up_seconds: float) -> NoReturn:
        # Hundreds of simultaneous TLS handshakes would stall the test's own process.
        await asyncio.sleep(random.uniform(0, ramp_up_seconds))
        while True:
            await flood.send(self)


Send = Callable[[Attacker], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class Flood:
    """A request that is repeated over `connections`, or over `connections_of_many` by each of many tenants.

    At most `max_unanswered` requests wait for a response at once, not counting established watches. The attackers,
    the balancer and kube-apiserver share the servers' CPUs, and do most of the work for a padded watch. Once the CPUs
    are busy, more waiting requests don't raise the rate. They only make the result depend on the machine's speed.
    """

    send: Send
    connections: int = 8
    connections_of_many: int = 4
    max_unanswered: int = 100


def padded_requests(namespace: str, quota: Mapping[str, str]) -> list[Object]:
    """Returns the QuotaRequests that the floods patch."""
    paddings = {f"long-{number}": {"padding": "x" * 30_000} for number in range(_OBJECTS)}
    paddings["wide"] = {f"a{number}": "" for number in range(1100)}
    requests = []
    for name, annotations in paddings.items():
        request = a_request(name=name, namespace=namespace, metrics={"pods": "1"})
        request["metadata"]["annotations"] = annotations
        request["spec"]["quotaRef"] = quota
        requests.append(request)
    return requests


def padded_children(namespace: str, parent: str) -> list[Object]:
    """Returns the child quotas with which a department admin makes the writes of claims as large as they can."""
    limits = {f"requests.{name}": "1M" for name in _INVENTED}
    children = []
    for number in range(MAX_CHILD_QUOTAS):
        child = a_quota(
            name=f"child-{number}",
            namespace="default",
            scope="shared",
            metrics=limits,
            selects={},
            parent=f"{namespace}/{parent}",
        )
        child["metadata"]["annotations"] = {"padding": "x" * 8000}
        children.append(child)
    return children


def padded_department(name: str) -> list[Object]:
    """Returns a department's quota, and six namespaces with claims. Its 24 children have 60 invented limits each."""
    labels = {"department": name}
    objects = [a_core("Namespace", name), a_quota(name=name, namespace=name, scope="shared", selects=labels)]
    for unit in range(6):
        own = {"unit": str(unit)}
        namespace = a_core("Namespace", f"{name}-{unit}")
        namespace["metadata"]["labels"] = labels | own
        objects.append(namespace)
        for number in range(MAX_CHILD_QUOTAS):
            child = f"{unit}-{number}"
            metrics = [f"c.d/{child}-{index}" for index in range(60)]
            limits = dict.fromkeys(metrics, "9")
            objects += [
                a_quota(
                    name=child,
                    namespace="default",
                    scope="shared",
                    metrics=limits,
                    selects=own,
                    parent=f"{name}/{name}",
                ),
                a_claim(child, dict.fromkeys(metrics[:30], "1"), namespace=f"{name}-{unit}", binding=None),
            ]
    return objects


def costly_children(namespace: str, parent: str) -> list[Object]:
    """Returns 90 child quotas that are slow to parse, and the small ones that `DEPARTMENT_FLOODS` use.

    Only `storage` selects any namespace. Whether its limit is enforced depends on the metrics of all other quotas.
    """
    child = partial(a_quota, namespace=namespace, scope="shared", parent=parent, selects={"unit": "none"})
    words = ["".join(letters) for letters in product(ascii_lowercase, repeat=3)]
    children = []
    for number in range(90):
        large = child(name=f"large-{number}", metrics={f"{words[number]}/{index}": "9" for index in range(100)})
        term = {"key": "unit", "operator": "In", "values": words[number : number + 1300]}
        large["spec"]["namespaceSelector"] = {"matchExpressions": [term]}
        children.append(large)
    storage = {"gold.storageclass.storage.k8s.io/requests.storage": "1Gi"}
    small = [child(name=f"small-{number}", metrics=storage) for number in range(_OBJECTS)]
    return [*children, *small, child(name="storage", metrics=storage, selects={})]


async def _pod_with_invented_resources(attacker: Attacker) -> None:
    amounts = dict.fromkeys(_INVENTED, "1")
    pod = a_pod(f"pod-{next(_NUMBERS)}", attacker.namespace, amounts)
    pod["spec"]["containers"][0]["resources"]["limits"] = amounts
    await attacker.send("POST", pods_in(attacker.namespace), json=pod)


def _abandoned_patch(copies: int) -> Send:
    pair = [{"op": "copy", "from": "/metadata", "path": "/x"}, {"op": "remove", "path": "/x"}]

    async def send(attacker: Attacker) -> None:
        label = {"op": "add", "path": "/metadata/labels", "value": {"n": str(next(_NUMBERS))}}
        path = f"{attacker.requests}/wide?timeout=80ms"
        headers = {"Content-Type": "application/json-patch+json"}
        await attacker.send("PATCH", path, data=encode([*pair * copies, label]), headers=headers)

    return send


def _nested_lists(lists: int) -> Send:
    padding = b",".join([b"[" * 20 + b"]" * 20] * lists)
    body = encode(a_request(namespace="") | {"padding": ["PADDING"]}).replace(b'"PADDING"', padding)

    async def send(attacker: Attacker) -> None:
        headers = {"Content-Type": "application/json"}
        await attacker.send("POST", f"{attacker.requests}?dryRun=All", data=BytesIO(body), headers=headers)

    return send


def _padded_watch(headers: int) -> Send:
    padding = {f"X-Padding-{number}": "x" * 30_000 for number in range(headers)}
    return lambda attacker: attacker.send("GET", "cloudprofiles?watch=true", headers=padding)


async def _label_patch(attacker: Attacker) -> None:
    number = next(_NUMBERS)
    patch = {"metadata": {"labels": {"n": str(number)}}}
    headers = {"Content-Type": "application/merge-patch+json"}
    await attacker.send("PATCH", f"{attacker.requests}/long-{number % _OBJECTS}", json=patch, headers=headers)


async def _selector_patch(admin: Attacker) -> None:
    number = next(_NUMBERS)
    patch = {"spec": {"namespaceSelector": {"matchLabels": {"unit": str(number)}}}}
    headers = {"Content-Type": "application/merge-patch+json"}
    path = f"namespaces/{admin.namespace}/quotas/small-{number % _OBJECTS}"
    await admin.send("PATCH", path, json=patch, headers=headers)


async def _quota_table(admin: Attacker) -> None:
    headers = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    await admin.send("GET", f"namespaces/{admin.namespace}/quotas", headers=headers)


DEPARTMENT_FLOODS = {
    "applied-quotas": Flood(lambda admin: admin.send("GET", f"namespaces/{admin.namespace}/appliedquotas"), 16),
    "selector-edits": Flood(_selector_patch, 12),
    "quota-tables": Flood(_quota_table, 16),
}

FLOODS = {
    "abandoned-copies": Flood(_abandoned_patch(copies=100)),
    "abandoned-labels": Flood(_abandoned_patch(copies=0)),
    "oversized-bodies": Flood(_nested_lists(75_000), 12, 1),
    "largest-bodies": Flood(_nested_lists(6300), 12),
    "oversized-watches": Flood(_padded_watch(headers=30), 400, 20, max_unanswered=32),
    "largest-watches": Flood(_padded_watch(headers=2), 300, 40, max_unanswered=32),
    "labels": Flood(_label_patch),
    "padded-children": Flood(_pod_with_invented_resources),
}


async def create_pods(api: Api, namespace: str, seconds: int) -> list[tuple[Answer, float]]:
    """Creates two pods a second, and returns each response with the seconds that it took."""

    async def create(delay: float) -> tuple[Answer, float]:
        await asyncio.sleep(delay)
        began = time.monotonic()
        return await create_pod(api, a_pod(uuid4().hex, namespace)), time.monotonic() - began

    return await asyncio.gather(*(create(number / 2) for number in range(2 * seconds)))
