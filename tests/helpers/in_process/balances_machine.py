"""Any sequence of writes, against sums that are recomputed from the objects that exist."""

from collections import Counter, defaultdict
from collections.abc import Mapping

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from admission.quota.model.grants import grant_of
from admission.quota.model.usage import Usage, add, decode
from admission.quota.model.views import quota_references
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, canonical_metric
from apis.meta.errors import StatusError
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from tests.helpers.in_process.in_memory_server import InMemoryServer
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders
from tests.helpers.objects.admission_examples import charge_by

NAMESPACES = ("garden-a", "garden-b")
QUOTAS = {"s1": "secret", "s2": "secret", "p1": "project", "p2": "project"}
BINDINGS = ("b1", "b2")
SHOOTS = ("x", "y", "z")
MACHINES = ("small", "large", "gpu")


def workers(pools: list[tuple[str, int, int]]) -> list[Object]:
    return [
        builders.a_worker(name=f"w{i}", machine=machine, maximum=count, minimum=0, size=f"{size}Gi")
        for i, (machine, count, size) in enumerate(pools)
    ]


def by_canonical_name(metrics: Mapping[str, str]) -> Usage:
    names = {"cpus": "cpu", "disk.standard": "storage.standard"}
    return {names.get(name, name): nanos for name, nanos in decode(metrics).items()}


POOLS = st.lists(st.tuples(st.sampled_from(MACHINES), st.integers(0, 3), st.integers(1, 9)), min_size=1, max_size=2)
LIMITS = st.dictionaries(
    st.sampled_from(("cpus", "memory", "machines", "shoots", "disk.standard", "gpu")),
    st.sampled_from(("0", "3", "8", "20Gi", "100Gi")),
)
ASKED = LIMITS.filter(lambda metrics: set(metrics.values()) - {"0"})
"""The amounts of a request, which must ask for something."""


class BalancesMachine(RuleBasedStateMachine):
    """The model is the set of objects; every ledger must be the sum over it, after every write."""

    def __init__(self) -> None:
        super().__init__()
        self.simulator: QuotaSimulator | InMemoryServer = self.make_simulator()
        self.profile = builders.a_profile()

    def make_simulator(self) -> QuotaSimulator | InMemoryServer:
        return QuotaSimulator()

    @initialize()
    def prices(self) -> None:
        self.simulator.put(self.profile)

    def attempt(self, obj: Object) -> bool:
        before = dict(self.simulator.records)
        try:
            self.simulator.put(obj)
        except StatusError as refused:
            code = refused.code
        else:
            return True
        assert code in (403, 409, 422)
        assert self.simulator.records == before
        return False

    def removed(self, kind: str, namespace: str, name: str) -> bool:
        try:
            self.simulator.delete(kind, namespace, name)
        except StatusError as refused:
            code = refused.code
        else:
            return True
        assert code == 409
        return False

    def objects(self, plural: str) -> dict[str, Object]:
        prefix = f"garden.sapcloud.io/{plural}/"
        found = self.simulator.records.items()
        return {key: record.object() for key, record in found if key.startswith(prefix)}

    @rule(name=st.sampled_from(sorted(QUOTAS)), metrics=LIMITS)
    def write_quota(self, name: str, metrics: dict[str, str]) -> None:
        quota = builders.a_quota(name=name, scope=QUOTAS[name])
        quota["spec"]["metrics"] = metrics
        assert self.attempt(quota)

    @rule(name=st.sampled_from(sorted(QUOTAS)))
    def delete_quota(self, name: str) -> None:
        key = object_key("quotas", "garden-trial", name)
        used = any(key in self.quotas_of(b) for b in self.objects("crosssecretbindings").values())
        used = used or any(quota == key for quota, _ in self.grants())
        if key in self.simulator.records:
            assert self.removed("Quota", "garden-trial", name) == (not used)

    @rule(
        namespace=st.sampled_from(NAMESPACES),
        name=st.sampled_from(BINDINGS),
        quotas=st.lists(st.sampled_from(sorted(QUOTAS)), max_size=3, unique=True),
    )
    def write_binding(self, namespace: str, name: str, quotas: list[str]) -> None:
        before = self.objects("crosssecretbindings").get(object_key("crosssecretbindings", namespace, name))
        admitted = self.attempt(builders.a_binding(name=name, namespace=namespace, quotas=quotas))
        exist = all(object_key("quotas", "garden-trial", q) in self.simulator.records for q in quotas)
        scopes = Counter(QUOTAS[q] for q in quotas)
        if before is None:
            assert admitted == (exist and all(n == 1 for n in scopes.values()))

    @rule(namespace=st.sampled_from(NAMESPACES), name=st.sampled_from(BINDINGS))
    def delete_binding(self, namespace: str, name: str) -> None:
        key = object_key("crosssecretbindings", namespace, name)
        if key not in self.simulator.records:
            return
        used = any(self.binding_of(shoot) == key for shoot in self.charged().values())
        assert self.removed("CrossSecretBinding", namespace, name) == (not used)

    @rule(
        namespace=st.sampled_from(NAMESPACES),
        name=st.sampled_from(SHOOTS),
        binding=st.sampled_from(BINDINGS),
        pools=POOLS,
        nginx=st.booleans(),
    )
    def write_shoot(
        self, namespace: str, name: str, binding: str, pools: list[tuple[str, int, int]], nginx: bool
    ) -> None:
        key = object_key("shoots", namespace, name)
        old = self.objects("shoots").get(key)
        if old is not None:
            binding = old["spec"]["cloud"]["secretBindingRef"]["name"]
        shoot = builders.a_shoot(name=name, namespace=namespace, binding=binding, workers=workers(pools), nginx=nginx)
        expected = self.fits(shoot, old)
        assert self.attempt(shoot) == expected

    @rule(namespace=st.sampled_from(NAMESPACES), name=st.sampled_from(SHOOTS))
    def delete_shoot(self, namespace: str, name: str) -> None:
        if object_key("shoots", namespace, name) in self.simulator.records:
            self.simulator.delete("Shoot", namespace, name)

    @rule(
        namespace=st.sampled_from(NAMESPACES),
        name=st.sampled_from(("r1", "r2")),
        quota=st.sampled_from(sorted(QUOTAS)),
        metrics=ASKED,
        phase=st.sampled_from(("Pending", "Granted", "Granted", "Denied", "Expired")),
    )
    def write_request(self, namespace: str, name: str, quota: str, metrics: dict[str, str], phase: str) -> None:
        old = self.simulator.records.get(object_key("quotarequests", namespace, name))
        if old is not None:
            quota = old.object()["spec"]["quotaRef"]["name"]
        request = builders.a_request(name=name, namespace=namespace, quota=quota, metrics=metrics)
        request["status"] = {"phase": phase, "granted": {"metrics": metrics}}
        stored = self.simulator.records.get(object_key("quotas", "garden-trial", quota))
        limited = {
            canonical_metric(metric) for metric in (stored.object()["spec"]["metrics"] if stored is not None else ())
        }
        possible = stored is not None and stored.object()["spec"]["scope"] != "secret"
        possible = possible and {canonical_metric(metric) for metric in metrics} <= limited
        if phase != "Granted":
            assert self.attempt(request)
        elif old is None or grant_of(old.object()) != grant_of(request):
            assert self.attempt(request) == possible

    @rule(namespace=st.sampled_from(NAMESPACES), name=st.sampled_from(("r1", "r2")))
    def delete_request(self, namespace: str, name: str) -> None:
        if object_key("quotarequests", namespace, name) in self.simulator.records:
            self.simulator.delete("QuotaRequest", namespace, name)

    # -- the model ---------------------------------------------------------------------------

    @staticmethod
    def quotas_of(binding: Object) -> list[str]:
        return [object_key("quotas", ns, name) for ns, name in quota_references(binding)]

    @staticmethod
    def binding_of(shoot: Object) -> str:
        ref = shoot["spec"].get("cloud", shoot["spec"])["secretBindingRef"]
        return object_key("crosssecretbindings", shoot["metadata"]["namespace"], ref["name"])

    def selected_quotas(self, _namespace: str, /) -> list[str]:
        return []

    def is_left_behind(self, _usage: Object, /) -> bool:
        return False

    def charged(self) -> dict[str, Object]:
        return self.objects("shoots") | self.objects("quotaclaims")

    def cost(self, obj: Object) -> Usage:
        """Returns what a Shoot or a pod's claim adds to a ledger, with the adjustments of spending."""
        if obj["kind"] == "Shoot":
            return decode(charge_by(obj, self.profile).charge)
        asked = int(obj["spec"]["metrics"]["pods"])
        runs = int(obj["status"]["running"]["pods"])
        entries = {"pods": asked, "-pods": asked - runs, "+pods": runs - asked}
        entries |= {CLAIM_COUNT: 1, f"-{CLAIM_COUNT}": int(not runs)}
        return decode({name: str(count) for name, count in entries.items() if count > 0})

    def sums(self) -> tuple[dict[str, Usage], dict[tuple[str, str], Usage], dict[str, Usage]]:
        """By quota, by (quota, namespace), by binding."""
        bindings = self.objects("crosssecretbindings")
        whole: dict[str, Usage] = defaultdict(dict)
        parts: dict[tuple[str, str], Usage] = defaultdict(dict)
        ledgers: dict[str, Usage] = defaultdict(dict)
        for shoot in self.charged().values():
            binding = self.binding_of(shoot)
            cost = self.cost(shoot)
            add(ledgers[binding], cost)
            selected = self.selected_quotas(shoot["metadata"]["namespace"])
            for quota in (*self.quotas_of(bindings[binding]), *selected):
                add(whole[quota], cost)
                add(parts[quota, shoot["metadata"]["namespace"]], cost)
        return whole, parts, ledgers

    def grants(self) -> dict[tuple[str, str], list[Usage]]:
        """What is granted, by (quota, namespace)."""
        found: dict[tuple[str, str], list[Usage]] = defaultdict(list)
        for request in self.objects("quotarequests").values():
            if request["status"]["phase"] == "Granted":
                quota = object_key("quotas", "garden-trial", request["spec"]["quotaRef"]["name"])
                metrics = request["status"]["granted"]["metrics"]
                found[quota, request["metadata"]["namespace"]].append(by_canonical_name(metrics))
        return found

    def fits(self, shoot: Object, old: Object | None) -> bool:
        """Whether the limits allow the sums over all existing objects."""
        binding = self.objects("crosssecretbindings").get(self.binding_of(shoot))
        if binding is None:
            return False
        whole, parts, _ = self.sums()
        new = self.cost(shoot)
        before = self.cost(old) if old is not None else {}
        if all(new.get(m, 0) <= before.get(m, 0) for m in {*new, *before}):
            return old is not None or not new
        namespace = shoot["metadata"]["namespace"]
        for key in (*self.quotas_of(binding), *self.selected_quotas(namespace)):
            quota = self.simulator.get(key)
            is_per_namespace = quota["spec"]["scope"] == "project"
            used = parts[key, namespace] if is_per_namespace else whole[key]
            askers = [namespace] if is_per_namespace else NAMESPACES
            grants = [grant for asker in askers for grant in self.grants()[key, asker]]
            limits = by_canonical_name(quota["spec"]["metrics"])
            for metric, limit in limits.items():
                limit += Nanos(sum(grant.get(metric, 0) for grant in grants))
                grown = new.get(metric, 0) - before.get(metric, 0)
                if grown > 0 and used.get(metric, 0) + grown > limit:
                    return False
        return True

    @invariant()
    def every_ledger_is_the_sum_of_what_exists(self) -> None:
        whole, parts, ledgers = self.sums()
        for key, quota in self.objects("quotas").items():
            if quota["spec"]["scope"] != "project":
                assert decode(self.simulator.records[key].header.charge) == whole[key]
                assert quota["status"]["used"].keys() == quota["spec"]["metrics"].keys()
        usages = {
            (
                object_key("quotas", u["spec"]["quotaRef"]["namespace"], u["spec"]["quotaRef"]["name"]),
                u["metadata"]["namespace"],
            ): decode(self.simulator.records[key].header.charge)
            for key, u in self.objects("quotausages").items()
            if not self.is_left_behind(u)
        }
        granted: dict[tuple[str, str], Usage] = {
            at: {}
            for at, grants in self.grants().items()
            if grants and self.simulator.get(at[0])["spec"]["scope"] == "project"
        }
        assert usages == granted | {at: sums for at, sums in parts.items() if sums}
        stored = {
            key.removeprefix(".ledger/bindings/"): decode(record.header.charge)
            for key, record in self.simulator.records.items()
            if key.startswith(".ledger/bindings/")
        }
        assert stored == {key.removeprefix("garden.sapcloud.io/"): sums for key, sums in ledgers.items()}

    @invariant()
    def reference_counts_are_the_number_of_bindings_and_grants(self) -> None:
        counts = Counter(
            key.removeprefix("garden.sapcloud.io/quotas/")
            for binding in self.objects("crosssecretbindings").values()
            for key in self.quotas_of(binding)
        )
        for (key, _), grants in self.grants().items():
            counts[key.removeprefix("garden.sapcloud.io/quotas/")] += len(grants)
        stored = {
            key.removeprefix(".ledger/quotas/"): record.header.count
            for key, record in self.simulator.records.items()
            if key.startswith(".ledger/quotas/")
        }
        assert stored == dict(counts)
