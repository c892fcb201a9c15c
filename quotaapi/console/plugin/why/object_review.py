"""Finds out whether an object of the cluster fits, by writing it as a dry run, which the meter judges.

A workload costs what its pods cost, and a dry run creates none. So one pod, and one of each volume
claim, is a dry run of its own. That shows what admission adds, such as defaults and sidecars. All
replicas together are then compared with what the namespace's quotas have left. The meter tells what each
dry run is charged. Where it does not, the comparison assumes that pods and volume claims are metered,
and lacks what prices and expressions charge. The verdict says so if a quota limits such a metric.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from typing import Final
from urllib.parse import quote

from admission.meter_pricing.quote import FIELD_MANAGER, parse_quote
from admission.quota.refusal import exceeded
from admission.quota.usage import Usage, encode, limits_of
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.meter import PODS
from apis.garden.v1beta1.metric_names import COST
from apis.garden.v1beta1.refusal_causes import ExceededLimit, refusal_message, shortages_of
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, path_of
from quotaapi.console.display import unenforced
from quotaapi.console.names import canonical
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.why.explanation import EXCEEDED_QUOTA
from quotaapi.console.plugin.why.workloads import Template, templates_of
from quotaapi.kube.errors import Refused

_BUILT_IN: Final = ("requests.", "limits.", "count/")
_BY_CLASS: Final = ".k8s.io/"
_DRY_RUN: Final = {"dryRun": "All", "fieldManager": FIELD_MANAGER}
_APPLY: Final = {
    "content_type": "application/apply-patch+yaml",
    "query": _DRY_RUN | {"force": "true"},
}


@dataclass(slots=True)
class ObjectVerdict:
    """The result of a review. `notes` say what was judged, in sentences.

    `unchecked` has the limited metrics that were judged for one replica only. `charged` has an entry for each dry run
    that the meter has priced: the `kind`, the `count` of such objects, and the `metrics` of one.
    """

    reason: str = ""
    causes: list[Object] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    unchecked: list[str] = field(default_factory=list)
    charged: list[Object] = field(default_factory=list)
    currency: str = ""

    def status(self) -> Object:
        """Returns the verdict in the fields of a QuotaReview's status, and its further fields."""
        warnings = list(dict.fromkeys(self.warnings))
        more = {
            "reason": self.reason,
            "causes": self.causes,
            "warnings": warnings,
            "notes": self.notes,
            "unchecked": self.unchecked,
            "charged": self.charged,
            "currency": self.currency if self.charged else "",
        }
        return {"allowed": not self.reason} | {key: value for key, value in more.items() if value}


async def review_object(session: Session, obj: Object) -> Object:
    """Returns `ObjectVerdict.status`. If the object exists, applying it is reviewed.

    Raises KubeError if a write is refused for another reason than a quota.
    """
    verdict = ObjectVerdict()
    try:
        await _Review(session, verdict).run(obj)
    except Refused as error:
        is_quota = bool(shortages_of(error.causes))
        if not is_quota and not (error.status == 403 and EXCEEDED_QUOTA in error.message):
            raise
        verdict.reason, verdict.causes = error.message, list(error.causes)
    return verdict.status()


class _Review:
    def __init__(self, session: Session, verdict: ObjectVerdict) -> None:
        self._session = session
        self._verdict = verdict

    async def run(self, obj: Object) -> None:
        collection = await self._collection_of(obj)
        name = text_at(obj, "metadata", "name")
        path = f"{collection}/{quote(name, safe='')}"
        stored = await self._session.read_if_possible(path) if name else None
        if stored is None:
            admitted, _ = await self._dry_run("POST", collection, obj, 1, query=_DRY_RUN)
        else:
            admitted, _ = await self._dry_run("PATCH", path, obj, 1, **_APPLY)
        templates = templates_of(admitted)
        quotas = await self._session.read_if_possible(
            path_of("appliedquotas", self._session.namespace)
        )
        applied = quotas["items"] if quotas else ()
        self._verdict.currency = currency_of(*applied)
        self._verdict.warnings += (f"the quota {name} {why}." for name, why in unenforced(applied))
        if quotas and not applied:
            self._verdict.notes.append(f"No quota applies in {self._session.namespace}.")
        if templates:
            # Each run of a CronJob needs all of its pods anew.
            before = {} if stored is None or obj["kind"] == "CronJob" else templates_of(stored)
            await self._judge_replicas(admitted, templates, before, quotas)

    async def _collection_of(self, obj: Object) -> str:
        """Returns the path of the object's collection."""
        version, kind = text_at(obj, "apiVersion"), text_at(obj, "kind")
        group = version.rpartition("/")[0]
        base = f"/{'apis' if group else 'api'}/{quote(version)}"
        for each in (await self._session.read_if_possible(base) or {}).get("resources", ()):
            if each["kind"] == kind and "/" not in each["name"]:
                place = f"{base}/{self._namespace}" if each["namespaced"] else base
                return f"{place}/{each['name']}"
        if not await self._session.read_if_possible("/apis/apps/v1"):
            raise ConsoleError(
                f"{self._session.server} serves only quotas. A {kind} is judged by the cluster "
                "that would run it: choose that with --context."
            )
        raise ConsoleError(f'{self._session.server} has no kind "{kind}" in version "{version}"')

    @property
    def _namespace(self) -> str:
        return f"namespaces/{quote(self._session.namespace, safe='')}"

    async def _dry_run(
        self, method: str, path: str, obj: Object, count: int, **options: object
    ) -> tuple[Object, Usage | None]:
        """Returns the admitted object, which stands for `count` of them, and its charge if the meter tells it."""
        response = await self._session.call(method, path, obj, **options)
        charge = next(filter(None, map(parse_quote, response.warnings)), None)
        self._verdict.warnings += (it for it in response.warnings if not parse_quote(it))
        if charge:
            entry = {"kind": obj["kind"], "count": count, "metrics": encode(charge)}
            self._verdict.charged.append(entry)
        return response.body, charge

    async def _judge_replicas(
        self,
        workload: Object,
        templates: dict[str, Template],
        before: dict[str, Template],
        quotas: Object | None,
    ) -> None:
        self._verdict.notes += _what_is_judged(workload, templates[""], before.get(""))
        growth: dict[str, Counter[str]] = {}
        is_complete = True
        for key, template in templates.items():
            try:
                more, is_priced = await self._growth(template, before.get(key))
            except ValueError as error:  # The schema of a custom resource may allow any text.
                raise ConsoleError(f"its template for {template.plural}: {error}") from error
            growth.setdefault(template.plural, Counter()).update(more)
            is_complete &= is_priced or not _grows_unseen(template, before.get(key))
        for plural, more in growth.items():
            if quotas is None:
                self._verdict.notes.append(
                    f"Its {plural} were judged one at a time: the quotas cannot be read here."
                )
            else:
                self._compare(plural, dict(more), quotas["items"])
        if quotas and not is_complete:
            self._verdict.unchecked = _priced_by_meters(quotas["items"])

    async def _growth(self, new: Template, old: Template | None) -> tuple[Counter[str], bool]:
        """Returns by how much the objects of a template will cost more, and whether the meter has priced all of that."""
        charge = None
        replaced = 0 if old is None else min(old.count, new.count)
        growth = Counter({metric: n * replaced for metric, n in new.cost().items()})
        if old is not None:
            growth.subtract({metric: n * old.count for metric, n in old.cost().items()})
        if added := new.count - replaced:
            path = f"/api/v1/{self._namespace}/{new.plural}"
            try:
                admitted, charge = await self._dry_run(
                    "POST", path, new.obj, new.count, query=_DRY_RUN
                )
            except Refused as error:
                self._verdict.notes.append(f"Even the first of its new {new.plural} is refused.")
                why = f"the first of its new {new.plural}: {error.message}"
                raise ConsoleError(why, error.status, error.causes) from error
            each = charge or new.cost(admitted)
            growth.update({metric: n * added for metric, n in each.items()})
        return growth, charge is not None and (old is None or old.obj == new.obj)

    def _compare(self, plural: str, growth: Usage, quotas: list[Object]) -> None:
        for limits in _exceeded_quotas(growth, quotas):
            text = f"its {plural} together: {refusal_message(limits)}"
            self._verdict.reason = "; ".join(filter(None, (self._verdict.reason, text)))
            self._verdict.causes += [asdict(limit.cause()) for limit in limits]


def _exceeded_quotas(growth: Usage, applied: list[Object]) -> Iterator[list[ExceededLimit]]:
    """Yields those quotas that select the namespace and have no room for `growth`."""
    for quota in applied:
        status = quota["status"]
        limits = () if status.get("bindings") else limits_of(status.get("hard", {}))
        used = {limit.metric: nanos_of(status["used"][limit.shown]) for limit in limits}
        if metrics := exceeded(quota_of(quota), limits, used, growth):
            yield metrics


def _grows_unseen(new: Template, old: Template | None) -> bool:
    """Reports whether a template needs more than the one new object that a dry run has judged."""
    if old is None:
        return new.count > 1
    return new.count > old.count + 1 or (new.count > 0 and new.obj != old.obj)


def _priced_by_meters(applied: list[Object]) -> list[str]:
    """Returns the limited metrics that only a Meter's prices or expressions can charge: `cost`, and names with a domain."""
    return sorted(
        {
            metric
            for quota in applied
            if not quota["status"].get("bindings")
            for metric in map(canonical, quota["status"].get("hard", ()))
            if metric == COST
            or ("/" in metric and not metric.startswith(_BUILT_IN) and _BY_CLASS not in metric)
        }
    )


def _what_is_judged(workload: Object, pods: Template, before: Template | None) -> Iterator[str]:
    kind, counted = workload["kind"], f"{pods.count} {'pod' if pods.count == 1 else PODS}"
    instead = "" if before is None else f" in place of its present {before.count}"
    yield f"Judged: the {kind} and {counted}{instead}."
    if kind == "DaemonSet" and before is None:
        yield "It will need one pod for each node."
    elif kind == "Deployment" and text_at(workload, "spec", "strategy", "type") != "Recreate":
        yield "A rolling update also needs room for the pods of maxSurge."
