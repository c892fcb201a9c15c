"""Checks whether a Kubernetes object fits its quotas, by submitting it as a server-side dry run.

A dry run of a workload, such as a Deployment, creates no pods, so it says nothing about their usage. For a
workload, the check therefore has these steps:

1. The plugin builds one pod from the workload's pod template, and one PersistentVolumeClaim from each volume
   claim template.
2. It creates each of them in a dry run. They go through the cluster's admission control, such as LimitRanges
   and sidecar injection.
3. For each dry run, the meter reports the charge, which is the amount of each metric that would
   count against quotas.
4. The plugin adds up the charges of all replicas, and asks the server in a QuotaReview whether the sum fits.

If the meter doesn't report a charge, the plugin computes the built-in metrics itself. It can't compute the
metrics that come from a Meter's prices and expressions, such as `cost`. If a quota has a limit or a budget
for one of those, the verdict says that it couldn't be checked.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple
from urllib.parse import quote

from admission.meter_pricing.quote import FIELD_MANAGER, parse_quote
from admission.quota.usage import Usage, encode
from apis.garden.v1beta1.meter import PODS
from apis.garden.v1beta1.metric_names import CLAIM_COUNT
from apis.garden.v1beta1.refusal_causes import ExceededLimit, shortages_of
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.types.quantity import NANOS
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, if_readable, new_object, path_of
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.why.explanation import EXCEEDED_QUOTA
from quotaapi.console.plugin.why.standalone_review import review_manifest
from quotaapi.console.plugin.why.verdict import ObjectVerdict, priced_by_meters
from quotaapi.console.plugin.why.workloads import Template, is_gated, templates_of
from quotaapi.kube.errors import Refused

_DRY_RUN: Final = {"dryRun": "All", "fieldManager": FIELD_MANAGER}
_APPLY: Final = {
    "content_type": "application/apply-patch+yaml",
    "query": _DRY_RUN | {"force": "true"},
}


async def review_object(session: Session, obj: Object) -> Object:
    """Checks whether an object would fit its quotas, and returns the result of `ObjectVerdict.status`.

    If the object already exists, this checks the effect of applying the new version. Raises KubeError if a
    dry run is refused for a reason other than a quota.
    """
    verdict = ObjectVerdict()
    try:
        await _Review(session, verdict).run(obj)
    except Refused as error:
        if not _is_about_quota(error):
            raise
        verdict.reason = error.message
        verdict.causes = list(error.causes)
    return verdict.status()


def _is_about_quota(error: Refused) -> bool:
    """Reports whether a limit, a budget or a core ResourceQuota has refused a request."""
    return bool(shortages_of(error.causes)) or (
        error.status == 403 and EXCEEDED_QUOTA in error.message
    )


class _Price(NamedTuple):
    """The quota usage of one object, from two sources.

    `built_in` is computed by the plugin, and contains only the built-in metrics. `quoted` is the usage that
    the meter reported for a dry run, or None if it reported nothing.
    """

    built_in: Usage
    quoted: Usage | None
    is_gated: bool = False


class _Review:
    def __init__(self, session: Session, verdict: ObjectVerdict) -> None:
        self._session = session
        self._verdict = verdict

    async def run(self, obj: Object) -> None:
        collection = await self._collection_of(obj)
        if collection is None:
            await review_manifest(self._session, obj, self._verdict)
            return
        name = text_at(obj, "metadata", "name")
        path = f"{collection}/{quote(name, safe='')}"
        stored = await self._session.read_if_possible(path) if name else None
        if stored is None:
            admitted, charge = await self._dry_run("POST", collection, obj, query=_DRY_RUN)
        else:
            admitted, charge = await self._dry_run("PATCH", path, obj, **_APPLY)
        templates = templates_of(admitted)
        if not (templates and obj["kind"] == "Pod"):
            self._show_charge(obj, 1, charge)
        applied = await self._verdict.read_quotas(self._session)
        if templates:
            # Each run of a CronJob creates all of its pods again, and a gated pod is not charged yet.
            is_new = stored is None or obj["kind"] in ("CronJob", "Pod")
            before = {} if is_new else templates_of(stored or {})
            await self._check_replicas(admitted, templates, before, applied)

    async def _collection_of(self, obj: Object) -> str | None:
        """Returns the URL path for creating objects of this kind, such as `/api/v1/namespaces/blue/pods`.

        Returns None if the server doesn't know the kind because it is a stand-alone quotaapi server, without
        a Kubernetes cluster.
        """
        version = text_at(obj, "apiVersion")
        kind = text_at(obj, "kind")
        group = version.rpartition("/")[0]
        base = f"/{'apis' if group else 'api'}/{quote(version)}"
        for resource in (await self._session.read_if_possible(base) or {}).get("resources", ()):
            if resource["kind"] == kind and "/" not in resource["name"]:
                place = f"{base}/{self._namespace}" if resource["namespaced"] else base
                return f"{place}/{resource['name']}"
        if not await self._session.read_if_possible("/apis/apps/v1"):
            return None
        raise ConsoleError(f'{self._session.server} has no kind "{kind}" in version "{version}"')

    @property
    def _namespace(self) -> str:
        return f"namespaces/{quote(self._session.namespace, safe='')}"

    async def _dry_run(
        self, method: str, path: str, obj: Object, **options: object
    ) -> tuple[Object, Usage | None]:
        """Returns the admitted object, and its charge if the meter reports it."""
        response = await self._session.call(method, path, obj, **options)
        charge = next(filter(None, map(parse_quote, response.warnings)), None)
        self._verdict.warnings += (text for text in response.warnings if not parse_quote(text))
        return response.body, charge

    def _show_charge(self, obj: Object, count: int, charge: Usage | None) -> None:
        if charge:
            entry = {"kind": obj["kind"], "count": count, "metrics": encode(charge)}
            self._verdict.charged.append(entry)

    async def _check_replicas(
        self,
        workload: Object,
        templates: dict[str, Template],
        before: dict[str, Template],
        applied: Sequence[RawAppliedQuota],
    ) -> None:
        self._verdict.notes += _what_is_checked(workload, templates[""], before.get(""))
        new_usage = Counter[str]()
        for key, template in templates.items():
            try:
                more, is_complete = await self._new_usage(template, before.get(key))
            except ValueError as error:  # The schema of a custom resource may allow any text.
                raise ConsoleError(f"its template for {template.plural}: {error}") from error
            new_usage.update(more)
            if not is_complete:
                self._verdict.unchecked = priced_by_meters(applied)
        if increase := +new_usage:
            await self._review_sum(increase)

    async def _new_usage(self, new: Template, old: Template | None) -> tuple[Counter[str], bool]:
        """Computes how much a workload's usage would grow if the template `new` replaced the template `old`.

        Returns the increase and a flag. The flag is false if the increase only has the built-in metrics, and
        others such as `cost` couldn't be checked for all replicas.
        """
        old_count = old.count if old else 0
        is_changed = old is not None and old.obj != new.obj
        if not new.count or (new.count <= old_count and not is_changed):
            await self._check_admission(new)
            return Counter(), True
        added = max(new.count - old_count, 0)
        after = await self._new_price(new, only_replaces=not added)
        self._show_charge(new.obj, new.count, after.quoted)
        before = await self._old_price(old) if old and is_changed else after
        is_quoted = after.quoted is not None and before.quoted is not None
        new_usage = Counter({CLAIM_COUNT: added * NANOS})
        for price, count in ((after, new.count), (before, -old_count)):
            amounts = price.quoted if is_quoted and price.quoted else price.built_in
            new_usage.update({metric: nanos * count for metric, nanos in amounts.items()})
        is_single = added == 1 and not is_changed and not after.is_gated
        return new_usage, is_quoted or is_single

    async def _new_price(self, template: Template, *, only_replaces: bool) -> _Price:
        """Returns the quota usage of one pod or volume claim from a new template, using a dry run.

        Raises ConsoleError if the dry run is refused.

        Set `only_replaces` if the workload gets no additional replicas. In a real update, each new pod then
        replaces an old one. The dry run adds its pod to the old ones instead, so it might exceed a limit that
        the real update wouldn't. In this case, the error is only raised if a budget refuses the dry run.
        """
        try:
            return await self._price(template)
        except Refused as error:
            has_budget = any(
                not isinstance(cause, ExceededLimit) for cause in shortages_of(error.causes)
            )
            if only_replaces and not has_budget:
                self._note_refusal(template, error)
                return _Price(template.usage(), None)
            self._verdict.notes.append(
                f"Not even one of its new {template.plural} would be admitted."
            )
            why = f"the first of its new {template.plural}: {error.message}"
            raise ConsoleError(why, error.status, error.causes) from error

    async def _check_admission(self, template: Template) -> None:
        """Checks with a dry run whether a template's objects would be admitted, and records a refusal in the
        verdict.

        This is for templates that need no additional quota. A LimitRange or a policy can still refuse their
        objects.
        """
        try:
            await self._session.call("POST", self._path_of(template), template.obj, query=_DRY_RUN)
        except Refused as error:
            self._note_refusal(template, error)

    def _note_refusal(self, template: Template, error: Refused) -> None:
        if not _is_about_quota(error):
            self._verdict.refused.append(f"{template.plural}: {error.message}")

    def _path_of(self, template: Template) -> str:
        return f"/api/v1/{self._namespace}/{template.plural}"

    async def _old_price(self, template: Template) -> _Price:
        """Returns the quota usage of one object from the old template.

        If a dry run of that object is refused, the usage is computed from the template instead.
        """
        try:
            return await self._price(template)
        except Refused:
            return _Price(template.usage(), None)

    async def _price(self, template: Template) -> _Price:
        """Creates one object from a template in a dry run, and returns its charge. Raises Refused."""
        path = self._path_of(template)
        admitted, charge = await self._dry_run("POST", path, template.obj, query=_DRY_RUN)
        if is_gated(admitted):  # A webhook has added a gate, as Kueue's does.
            return _Price(template.usage(admitted), None, is_gated=True)
        return _Price(template.usage(admitted), charge)

    async def _review_sum(self, increase: Usage) -> None:
        """Asks the server whether the total increase for all replicas fits the quotas."""
        question = new_object("QuotaReview", spec={"metrics": encode(increase)})
        path = path_of("quotareviews", self._session.namespace)
        response = await if_readable(self._session.call("POST", path, question))
        if response is None:
            self._verdict.notes.append(
                "This cluster doesn't serve QuotaReviews, or you aren't allowed to create them."
            )
            self._verdict.unchecked = ["the usage"]
        else:
            self._verdict.add_review(response.body["status"], "its replicas together: ")


def _what_is_checked(workload: Object, pods: Template, before: Template | None) -> Iterator[str]:
    kind = workload["kind"]
    counted = f"{pods.count} {'pod' if pods.count == 1 else PODS}"
    if kind == "Pod":
        yield "Checked the pod as it will be once its scheduling gates are removed."
        return
    instead = "" if before is None else f", in place of the current {before.count}"
    yield f"Checked the {kind} and {counted}{instead}."
    if kind == "DaemonSet" and before is None:
        yield "It will need one pod for each node."
    elif kind == "Deployment" and text_at(workload, "spec", "strategy", "type") != "Recreate":
        yield "A rolling update also needs quota for its extra pods (maxSurge)."
