"""Builders for valid API objects. They have defaults, so a test passes only the values that matter to it."""

from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy

from apis.meta.values import Object

API_VERSION = "garden.sapcloud.io/v1beta1"

MACHINES: Mapping[str, Mapping[str, str]] = {
    "small": {"cpu": "2", "gpu": "0", "memory": "8Gi"},
    "large": {"cpu": "4", "gpu": "0", "memory": "16Gi"},
    "gpu": {"cpu": "4", "gpu": "1", "memory": "61Gi"},
}
VOLUMES: Mapping[str, str] = {"gp2": "standard", "io1": "premium"}


def an_object(kind: str, *, name: str, namespace: str = "", **fields: object) -> Object:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, **fields}


def a_quota(
    *,
    name: str = "quota",
    namespace: str = "garden-trial",
    scope: str = "secret",
    metrics: Mapping[str, str] | None = None,
    days: int | None = None,
    selects: Mapping[str, str] | None = None,
    parent: str | None = None,
) -> Object:
    """Returns a Quota.

    If `selects` is given, the quota selects the namespaces with those labels. `parent` has the form
    `namespace/name`.
    """
    spec: Object = {"scope": scope, "metrics": dict(metrics or {"cpu": "20"})}
    if selects is not None:
        spec["namespaceSelector"] = {"matchLabels": dict(selects)}
    if parent is not None:
        spec["parentRef"] = dict(zip(("namespace", "name"), parent.split("/"), strict=True))
    if days is not None:
        spec["clusterLifetimeDays"] = days
    return an_object("Quota", name=name, namespace=namespace, spec=spec)


def a_request(
    *,
    name: str = "request",
    namespace: str = "garden-dev",
    quota: str = "quota",
    metrics: Mapping[str, str] | None = None,
    days: int | None = None,
    until: str | None = None,
    budget: Mapping[str, object] | None = None,
) -> Object:
    terms: Object = {"metrics": metrics, "additionalLifetimeDays": days, "expirationTime": until}
    terms["budget"] = None if budget is None else {"metrics": dict(budget)}
    spec: Object = {"quotaRef": {"namespace": "garden-trial", "name": quota}, "reason": "a test"}
    spec |= {key: value for key, value in terms.items() if value is not None}
    return an_object("QuotaRequest", name=name, namespace=namespace, spec=spec)


def a_claim(
    name: str = "claim",
    metrics: Mapping[str, str] | None = None,
    *,
    namespace: str = "garden-dev",
    binding: str | None = "binding",
    **more_spec: object,
) -> Object:
    """Returns a QuotaClaim for `metrics`. By default, it claims one license."""
    asked = {"example.com/licenses": "1"} if metrics is None else dict(metrics)
    spec: Object = {"metrics": asked, **more_spec}
    if binding is not None:
        spec["secretBindingRef"] = {"kind": "CrossSecretBinding", "name": binding}
    return an_object("QuotaClaim", name=name, namespace=namespace, spec=spec)


def a_job_claim(job: str, cost: str, namespace: str = "lab", **labels: str) -> Object:
    """Returns a claim that spends `cost` per hour for a Job, without needing a meter."""
    reference = {"resource": "pods", "name": job, "workload": f"Job/{job}", "labels": labels}
    return a_claim(job, {"cost": cost}, namespace=namespace, binding=None, objectRef=reference)


def a_binding(
    *,
    name: str = "binding",
    namespace: str = "garden-dev",
    kind: str = "CrossSecretBinding",
    quotas: Iterable[str] = (),
    quota_namespace: str = "garden-trial",
    secret: str = "account",
) -> Object:
    """Returns a binding that refers to the given quotas.

    The secret is in `quota_namespace`, except for a PrivateSecretBinding, whose secret is in its own
    namespace.
    """
    secret_ref = {"name": secret}
    if kind != "PrivateSecretBinding":
        secret_ref["namespace"] = quota_namespace
    return an_object(
        kind,
        name=name,
        namespace=namespace,
        secretRef=secret_ref,
        quotas=[{"namespace": quota_namespace, "name": quota} for quota in quotas],
    )


def a_profile(
    *, name: str = "aws", machines: Mapping[str, Mapping[str, str]] = MACHINES, volumes: Mapping[str, str] = VOLUMES
) -> Object:
    constraints = {
        "machineTypes": [{"name": machine, **facts} for machine, facts in machines.items()],
        "volumeTypes": [{"name": volume, "class": klass} for volume, klass in volumes.items()],
    }
    return an_object("CloudProfile", name=name, spec={"aws": {"constraints": constraints}})


def a_priced_profile(**prices: str) -> Object:
    """Returns the default CloudProfile with prices added. Each keyword names a machine type or a volume type."""
    profile = a_profile()
    constraints = profile["spec"]["aws"]["constraints"]
    for types, field in (("machineTypes", "pricePerHour"), ("volumeTypes", "pricePerGiHour")):
        for offer in constraints[types]:
            if offer["name"] in prices:
                offer[field] = prices[offer["name"]]
    return profile


def a_worker(
    *,
    name: str = "worker",
    machine: str = "small",
    maximum: int = 1,
    minimum: int = 1,
    volume: str = "gp2",
    size: str = "10Gi",
) -> Object:
    return {
        "name": name,
        "machineType": machine,
        "volumeType": volume,
        "volumeSize": size,
        "autoScalerMin": minimum,
        "autoScalerMax": maximum,
    }


def a_shoot(
    name: str = "shoot",
    machines: int | None = None,
    *,
    namespace: str = "garden-dev",
    binding: str = "binding",
    binding_kind: str = "CrossSecretBinding",
    profile: str = "aws",
    workers: Sequence[Object] | None = None,
    nginx: bool = False,
) -> Object:
    """Returns a Shoot with the given `workers`, or with one worker group that scales from 0 to `machines`.

    The default is one small machine with a standard disk of 10Gi. That Shoot is charged 2 CPUs, 8Gi of
    memory, one load balancer and one Shoot.
    """
    if workers is None:
        workers = [a_worker() if machines is None else a_worker(minimum=0, maximum=machines)]
    spec: Object = {
        "cloud": {
            "profile": profile,
            "region": "eu-west-1",
            "secretBindingRef": {"kind": binding_kind, "name": binding},
            "aws": {"workers": list(workers), "zones": ["eu-west-1a"]},
        },
        "kubernetes": {"version": "1.14.0"},
    }
    if nginx:
        spec["addons"] = {"nginx-ingress": {"enabled": True}}
    return an_object("Shoot", name=name, namespace=namespace, spec=spec)


def a_metered_claim(name: str = "claim", *, resource: str = "pods", shoot: Object | None = None) -> Object:
    """Returns the claim that a meter creates for an object. Pass a stored Shoot to simulate that Shoot's meter."""
    claim = a_claim(name, objectRef={"cluster": "east", "resource": resource, "name": name})
    claim["metadata"]["finalizers"] = ["quota.garden.sapcloud.io/metered"]
    if shoot is not None:
        claim["spec"]["shootRef"] = {key: shoot["metadata"][key] for key in ("name", "uid")}
    return claim


def restored(obj: Object, namespace: str) -> Object:
    """Returns a stored object as a backup tool creates it again: without its status and its identity."""
    copy = deepcopy(obj)
    copy.pop("status", None)
    kept = copy["metadata"].keys() & {"name", "labels", "annotations", "finalizers"}
    copy["metadata"] = {field: copy["metadata"][field] for field in kept} | {"namespace": namespace}
    return copy


def a_correction(name: str, namespace: str, date: str, metrics: Mapping[str, str]) -> Object:
    spec = {"namespace": namespace, "date": date, "metrics": dict(metrics), "reason": "Wrong price."}
    return an_object("Correction", name=name, spec=spec)


def a_meter(name: str = "pods", **spec: object) -> Object:
    """Returns a Meter that selects all namespaces."""
    return an_object("Meter", name=name, spec={"version": "v1", "namespaceSelector": {}, **spec})


def a_metered_cluster(name: str = "east", *entries: Object, **spec: object) -> Object:
    """Returns a MeteredCluster. It has a status if `entries` are given."""
    cluster = an_object("MeteredCluster", name=name, spec={"action": "Deny", **spec})
    return cluster | {"status": {"meters": list(entries)}} if entries else cluster


def an_entry(reason: str = "Charged", *, since: str = "2026-01-01T00:00:00Z", **fields: object) -> Object:
    """Returns the entry for the Meter `pods` in a MeteredCluster's status. `reason` is that of its Ready condition."""
    status = "Unknown" if reason == "NoHeartbeat" else str(reason in ("Charged", "Skipped", "Observing", "OnlyWarns"))
    ready = {"type": "Ready", "status": status, "reason": reason, "message": "", "lastTransitionTime": since}
    return {"name": "pods", "conditions": [ready], **fields}


def a_core(kind: str, name: str, namespace: str = "", **fields: object) -> Object:
    return {**an_object(kind, name=name, namespace=namespace, **fields), "apiVersion": "v1"}


def a_pod(name: str, namespace: str, requests: Mapping[str, str] | None = None) -> Object:
    """Returns a pod. The tests run no scheduler, so it stays Pending, and deleting it takes effect immediately."""
    container = {"name": "main", "image": "none", "resources": {"requests": dict(requests or {})}}
    return a_core("Pod", name, namespace, spec={"containers": [container]})


def long_names(prefix: str, number: int, length: int) -> list[str]:
    return [f"{prefix}.io/{index}-".ljust(length, "x") for index in range(number)]
