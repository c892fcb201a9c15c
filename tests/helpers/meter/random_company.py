"""Simulates a company's cluster.

It randomly creates, changes and deletes workloads, quotas, namespaces and prices.

The pool of names is small, so that names are often reused. The methods don't report whether their requests
succeeded, because a server may be killed at any moment. Call `RandomCompany.look` to find out which objects
exist.
"""

import random
from collections import Counter
from collections.abc import Coroutine
from contextlib import suppress

from admission.meter_pricing.claim_items import line_items_status
from admission.meter_pricing.price_list import MeterPrices
from admission.quota.model.usage import decode
from tests.helpers.clients.api import Api, Object, path_of
from tests.helpers.meter.spending_oracle import Cluster
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot
from tests.helpers.server.timed_installation import QUOTA_NAMESPACE, TimedInstallation

NAMESPACES = ("red", "green", "blue", "black")
LABELS = {"department": ("research", "sales"), "team": ("vision", "speech")}
CLUSTERS = ("east", "west")
NODE_POOLS = ("spot", "standard")
ROOTS = ("root-1", "root-2", "root-3")
CHILDREN = ("child-1", "child-2", "child-3")
CHILD_NAMESPACE = "garden-teams"
TOTALS = {"aws": "aws-total", "gcp": "gcp-total"}
"""Each namespace has a binding for each of these cloud accounts. The values are the accounts' totals."""
SHARES = ("small", "medium", "large")

_MERGE = {"Content-Type": "application/merge-patch+json"}
_AMPLE = {"cpu": "1000000000", "cost": "1000000000"}

Event = Coroutine[None, None, None]


class RandomCompany:
    """Generates random events. `seen` counts the successful ones by kind, and `statuses` counts the response codes."""

    def __init__(self, installation: TimedInstallation, chance: random.Random) -> None:
        self.seen: Counter[str] = Counter()
        self.statuses: Counter[int] = Counter()
        self._installation = installation
        self._chance = chance
        self._balancer = random.Random(0)
        """A separate generator for choosing servers, so that the order of responses can't influence the events."""
        self._quotas: dict[str, Object] = {}
        self._pod_prices = _pod_prices(cents=10)

    async def found(self) -> None:
        """Creates the company's initial objects."""
        self._installation.cluster.add_namespace(CHILD_NAMESPACE)
        for namespace in NAMESPACES:
            self._installation.label(namespace, {"department": "research", "team": "vision"})
        await self._installation.apis[0].have(
            _profile(cents=10),
            *(self._budgeted(a_quota(name=name, scope="secret")) for name in TOTALS.values()),
            *(self._budgeted(a_quota(name=name, scope="project")) for name in SHARES),
            self._budgeted(a_quota(name=ROOTS[0], scope="shared", selects={})),
            self._child(CHILDREN[0], ROOTS[0]),
        )
        for name, account, share in zip("ab", TOTALS, SHARES, strict=False):
            await self._installation.apis[0].have(
                *(a_binding(name=account, namespace=own, quotas=[TOTALS[account], share]) for own in NAMESPACES),
                *(a_shoot(name, 1, namespace=own, binding=account) for own in NAMESPACES),
            )

    async def look(self) -> Cluster:
        """Returns a snapshot of the objects that currently exist."""
        api = self._installation.apis[0]
        quotas = await api.items("Quota")
        self._quotas = {quota["metadata"]["name"]: quota for quota in quotas}
        return Cluster(
            namespaces=dict(self._installation.cluster.namespaces),
            profile=(await api.items("CloudProfile"))[0],
            quotas=quotas,
            bindings=await api.items("CrossSecretBinding"),
            workloads=[*await api.items("Shoot"), *await api.items("QuotaClaim")],
            pod_prices=self._pod_prices,
        )

    async def reprice_pods(self) -> None:
        """Brings the claims of running pods up to date with the prices, as the meters do. No server may be down."""
        for claim in await self._installation.apis[0].items("QuotaClaim"):
            if running := claim["status"].get("running"):
                status = self._pod_status(running, claim["status"]["node"]["labels"][0]["value"])
                path = f"{path_of(claim)}/{claim['metadata']['name']}/status"
                assert await self._send("pod repriced", "PATCH", path, {"status": status}) == 200

    async def meter_shoots(self) -> None:
        """Gives each Shoot with an odd size a running claim, as its meter would. No server may be down."""
        api = self._installation.apis[0]
        shoots = {shoot["metadata"]["uid"]: shoot for shoot in await api.items("Shoot")}
        for claim in await api.items("QuotaClaim"):
            if "shootRef" in claim["spec"] and shoots.pop(claim["spec"]["shootRef"]["uid"], None) is None:
                await self._send("shoot's claim deleted", "DELETE", f"{path_of(claim)}/{claim['metadata']['name']}")
        for uid, shoot in shoots.items():
            cloud = shoot["spec"]["cloud"]
            if cloud["aws"]["workers"][0]["autoScalerMax"] % 2:
                name, namespace = (shoot["metadata"][key] for key in ("name", "namespace"))
                fields = {"objectRef": {"cluster": f"in-{name}"}, "shootRef": {"name": name, "uid": uid}}
                claim = a_claim(f"in-{name}", {}, namespace=namespace, binding=cloud["secretBindingRef"]["name"])
                claim["spec"] |= fields
                assert await self._send("shoot metered", "POST", path_of(claim), claim) == 201
                status = {"status": self._pod_status({"cpu": "3"}, NODE_POOLS[0])}
                assert await self._send("pod started", "PATCH", f"{path_of(claim)}/in-{name}/status", status) == 200

    def _pod_status(self, running: dict[str, str], pool: str) -> Object:
        prices = MeterPrices({"prices": self._pod_prices})
        parts = prices.parts(decode(running), prices.on_node({"pool": pool}))
        return {
            "running": running | {"cost": f"{sum(int(part.cost) for part in parts)}n"},
            "node": {"labels": [{"key": "pool", "value": pool}]},
            "lineItems": line_items_status(parts),
        }

    def events(self, workloads: int) -> list[Event]:
        """Returns events that can run concurrently: some changes to workloads, and some to the company's structure."""
        chance = self._chance
        existing = [name for name in NAMESPACES if name in self._installation.cluster.namespaces]
        namespace = chance.choice(NAMESPACES)
        if namespace in existing and len(existing) > 2 and chance.random() < 0.2:
            # Don't create a quota at the same time, because a race would decide whether it applies to the
            # namespace.
            existing.remove(namespace)
            events = [self._delete_namespace(namespace)]
        else:
            events = [self._label(namespace), self._change_quota(chance.choice((ROOTS, CHILDREN)))]
        if chance.random() < 0.2:
            events.append(self._change_price())
        events.append(self._change_binding(chance.choice(existing)))
        return events + [self._change_workload(chance.choice(existing)) for _ in range(workloads)]

    async def _send(self, event: str, method: str, path: str, body: Object | None = None) -> int:
        """Sends a request to a random server. Returns the status, or 0 if there is no response."""
        api = self._balancer.choice(self._installation.apis)
        headers = _MERGE if method == "PATCH" else {}
        with suppress(*Api.CLIENT_ERRORS):
            status = (await api.request(method, path, body, headers=headers)).status
            self.statuses[status] += 1
            self.seen[event] += status in (200, 201)
            return status
        return 0

    async def _label(self, namespace: str) -> None:
        is_new = namespace not in self._installation.cluster.namespaces
        self.seen["namespace recreated" if is_new else "namespace relabelled"] += 1
        labels = {key: self._chance.choice(values) for key, values in LABELS.items()}
        if self._chance.random() < 0.3:
            del labels[self._chance.choice(sorted(labels))]
        self._installation.label(namespace, labels)

    async def _delete_namespace(self, namespace: str) -> None:
        """Deletes a namespace's objects and then the namespace itself, as Kubernetes does.

        If a server is killed in the meantime, the namespace isn't deleted.
        """
        for plural in ("shoots", "quotaclaims", "crosssecretbindings"):
            if await self._send("objects purged", "DELETE", f"namespaces/{namespace}/{plural}") != 200:
                return
        self._installation.cluster.remove_namespace(namespace)
        self.seen["namespace deleted"] += 1

    async def _change_quota(self, names: tuple[str, ...]) -> None:
        name, other = self._chance.sample(names, 2)
        namespace = QUOTA_NAMESPACE if names == ROOTS else CHILD_NAMESPACE
        quotas = f"namespaces/{namespace}/quotas"
        if (existing := self._quotas.get(name)) is None:
            parents = [root for root in ROOTS if self._is_shared(root)]
            if names == ROOTS:
                await self._send("quota created", "POST", quotas, self._root(name))
            elif parents:
                child = self._child(name, self._chance.choice(parents))
                await self._send("quota nested", "POST", quotas, child)
            return
        if other not in self._quotas:
            renamed = a_quota(name=other, namespace=namespace) | {"spec": existing["spec"]}
            await self._send("quota renamed", "POST", quotas, renamed)
        await self._send("quota deleted", "DELETE", f"{quotas}/{name}")

    def _is_shared(self, name: str) -> bool:
        return name in self._quotas and self._quotas[name]["spec"]["scope"] == "shared"

    def _root(self, name: str) -> Object:
        selects = self._chance.choice([{}, *({"department": d} for d in LABELS["department"])])
        scope = "project" if name == ROOTS[-1] and self._chance.random() < 0.5 else "shared"
        return self._budgeted(a_quota(name=name, scope=scope, selects=selects))

    def _child(self, name: str, parent: str) -> Object:
        scope = self._chance.choice(("shared", "project"))
        selects = {"team": self._chance.choice(LABELS["team"])}
        child = a_quota(
            name=name, namespace=CHILD_NAMESPACE, scope=scope, selects=selects, parent=f"{QUOTA_NAMESPACE}/{parent}"
        )
        return self._budgeted(child)

    def _budgeted(self, quota: Object) -> Object:
        """Returns the quota with limits and a budget that are too high to be reached."""
        budget = {"metrics": _AMPLE, "period": self._chance.choice(("Month", "Once"))}
        return quota | {"spec": quota["spec"] | {"metrics": _AMPLE, "budget": budget}}

    async def _change_price(self) -> None:
        cents = self._chance.randint(10, 99)
        self._pod_prices = _pod_prices(cents)
        spec = _profile(cents)["spec"]
        await self._send("price changed", "PATCH", "cloudprofiles/aws", {"spec": spec})

    async def _change_binding(self, namespace: str) -> None:
        account = self._chance.choice(sorted(TOTALS))
        quotas = [name for name in (TOTALS[account], self._chance.choice(SHARES)) if self._chance.random() < 0.8]
        binding = a_binding(name=account, namespace=namespace, quotas=quotas)
        if await self._send("binding created", "POST", path_of(binding), binding) == 409:
            patch = {"quotas": binding["quotas"]}
            await self._send("binding changed", "PATCH", f"{path_of(binding)}/{account}", patch)

    async def _change_workload(self, namespace: str) -> None:
        chance = self._chance
        kind = chance.choice(("shoot", "claim", "pod"))
        name = chance.choice("ab")
        metric = "cpu" if kind == "pod" else chance.choice(("cpu", "cost", "example.com/seats"))
        metrics = {metric: f"{chance.randint(1, 10**6)}m"}
        # A binding can't be changed, so `b` only moves to the other account by being deleted and created again.
        account = "aws" if name == "a" else chance.choice(sorted(TOTALS))
        workload = a_claim(name, metrics, namespace=namespace, binding=account if name == "a" else None)
        if kind == "shoot":
            workload = a_shoot(name, chance.randint(1, 9), namespace=namespace, binding=account)
        elif kind == "pod":
            reference = {"cluster": chance.choice(CLUSTERS), "resource": "pods"}
            workload = a_claim(f"pod-{name}", metrics, namespace=namespace, binding=None, objectRef=reference)
        path = f"{path_of(workload)}/{workload['metadata']['name']}"
        # A pod is either pending, or running with a usage that may be above or below its charge.
        running = {"cpu": f"{chance.randint(1, 10**6)}m", "memory": f"{chance.randint(1, 10**5)}M"}
        status = self._pod_status(running, chance.choice(NODE_POOLS)) if chance.random() < 0.7 else {"running": None}
        if chance.random() < 0.3:
            await self._send(f"{kind} deleted", "DELETE", path)
            return
        if await self._send(f"{kind} created", "POST", path_of(workload), workload) == 409:
            await self._send(f"{kind} changed", "PATCH", path, {"spec": workload["spec"]})
        if kind == "pod":
            event = "pod started" if status["running"] else "pod waiting"
            await self._send(event, "PATCH", f"{path}/status", {"status": status})


def _pod_prices(cents: int) -> list[Object]:
    return [
        {"metric": "cpu", "perHour": f"{cents}e-4", "nodeLabels": {"pool": "spot"}},
        {"metric": "cpu", "perHour": "0.031611"},
        {"metric": "memory", "perHour": f"{cents}37e-6", "per": "1Gi"},
    ]


def _profile(cents: int) -> Object:
    return a_priced_profile(small=f"{cents}e-2", large="0.333333", gp2="0.000137")
