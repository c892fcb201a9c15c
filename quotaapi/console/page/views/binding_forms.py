"""The forms that give a project access to an account under a quota, detach the quota, and end the access."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from aiohttp import web

from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS, quotas_of, secret_of
from apis.meta.types.names import dns1123_subdomain
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.calls import ConsoleError, if_allowed, new_object, path_of
from quotaapi.console.names import full_name, namespace_and_name
from quotaapi.console.page.models.form_fields import name_in, name_suffix
from quotaapi.console.page.readers import listings, pickers
from quotaapi.console.page.visit import Screen, Visit, fingerprint
from quotaapi.kube.api_client import MERGE_PATCH


@dataclass(frozen=True, slots=True)
class OwnedAccounts:
    """The accounts in a sponsor's namespace.

    `secrets` is empty if they cannot be listed. `bindings` are those of all projects to one of the accounts, and
    `totals` the quotas of scope `secret` that take new bindings, by name.
    """

    secrets: Sequence[str]
    bindings: Sequence[Object]
    totals: dict[str, Object]

    @property
    def in_use(self) -> list[str]:
        return sorted({secret_of(each)[1] for each in self.bindings})

    @property
    def spare_total(self) -> Object | None:
        """The only total that no binding names. It is taken to be meant for the next account."""
        unused = set(self.totals).difference(*map(self.totals_in, self.bindings))
        return self.totals[unused.pop()] if len(unused) == 1 else None

    def total_of(self, secret: str) -> Object | None:
        """Returns the total that most bindings of the account name."""
        own = (each for each in self.bindings if secret_of(each)[1] == secret)
        named = Counter(name for each in own for name in self.totals_in(each))
        return self.totals[named.most_common(1)[0][0]] if named else None

    def totals_in(self, binding: Object) -> list[str]:
        own = set(map(namespace_and_name, self.totals.values()))
        return [key[1] for key in quotas_of(binding) if key in own]


async def accounts(visit: Visit, namespace: str) -> OwnedAccounts:
    bindings = await if_allowed(reader.listed_bindings(visit)) or ()
    bindings = [each for each in bindings if secret_of(each)[0] == namespace]
    quotas: list[Object] = []
    if namespace and not dns1123_subdomain(namespace):
        quotas = (
            await if_allowed(visit.items("quotas", namespace, f"spec.scope={Scope.SECRET}")) or []
        )
    totals = {it["metadata"]["name"]: it for it in quotas if not _is_terminating(it)}
    return OwnedAccounts(await pickers.secrets(visit, namespace), bindings, totals)


async def bind(visit: Visit, created: Object | None = None) -> Screen:
    """Shows the form that binds a quota. `created` is the quota if the same form has just created it."""
    await visit.require("create", "secretbindings")
    quota = created or await visit.named("quotas")
    effects = None
    known = await accounts(visit, own_namespace(quota))
    if visit.posted:
        with visit.attempt():
            effects = await _bind(visit, quota, known)
    else:
        usual = Counter(
            secret_of(it)[1] for it in known.bindings if namespace_and_name(quota) in quotas_of(it)
        )
        visit.form = {
            "total": "on",
            "project": visit.query.get("project", ""),
            "secretRef.name": visit.query.get("account")
            or max(usual, key=usual.__getitem__, default=""),
        }
    return Screen(
        "bind",
        quota=quota,
        created=created,
        accounts=known,
        namespaces=sorted(await pickers.namespaces(visit) or ()),
        effects=effects,
        confirmation=_confirmation(visit),
    )


async def _bind(visit: Visit, quota: Object, known: OwnedAccounts) -> list[str]:
    """Binds the quota and redirects, or returns the effects that must be confirmed first.

    The quota is added to the project's existing bindings for the account, because an additional binding would
    limit nothing.
    """
    target_namespace = name_in(visit.form, "project")
    secret = name_in(visit.form, "secretRef.name")
    namespace, name = namespace_and_name(quota)
    wants_total = visit.form.get("total") and quota["spec"]["scope"] != Scope.SECRET
    # The form of a new quota could not name the spare total, since it did not know the namespace.
    spare = known.spare_total if visit.name and secret not in known.in_use else None
    total = (known.total_of(secret) or spare) if wants_total else None

    def lacking(binding: Object) -> list[Object]:
        wanted = [quota, total] if total and not known.totals_in(binding) else [quota]
        return [each for each in wanted if namespace_and_name(each) not in quotas_of(binding)]

    found = await reader.listed_bindings(visit, target_namespace)
    existing = [
        it for it in found if secret_of(it) == (namespace, secret) and not _is_terminating(it)
    ]
    changes = [(each, added) for each in existing if (added := lacking(each))]
    if changes and visit.form.get("confirm") != _confirmation(visit):
        return [text for binding, added in changes for text in _effects(binding, added)]
    for binding, added in changes:
        await _set_quotas(visit, binding, [*quotas_of(binding), *map(namespace_and_name, added)])
    if not existing:
        taken = any(each["metadata"]["name"] == secret for each in found)
        binding = new_object(
            "SecretBinding",
            name=f"{secret}-{name_suffix()}" if taken else secret,
            secretRef={"namespace": namespace, "name": secret},
            quotas=[
                {"namespace": namespace, "name": namespace_and_name(each)[1]}
                for each in lacking({})
            ],
        )
        await visit.call("POST", path_of("secretbindings", target_namespace), binding)
    raise web.HTTPSeeOther(f"/quotas/{namespace}/{name}?done=bound")


def _confirmation(visit: Visit) -> str:
    return fingerprint([visit.form.get(name) for name in ("project", "secretRef.name", "total")])


def _effects(binding: Object, quotas: Sequence[Object]) -> Iterator[str]:
    name = full_name(binding)
    added = " and ".join(full_name(each) for each in quotas)
    yield f"The binding {name} uses this account. Its clusters and claims will count against {added}."
    lifetimes = (each["spec"].get("clusterLifetimeDays") for each in quotas)
    if days := min(filter(None, lifetimes), default=None):
        yield f"These clusters will be deleted once they are {days} days old."


def _is_terminating(obj: Object) -> bool:
    return "deletionTimestamp" in obj["metadata"]


async def end_access(visit: Visit) -> Screen:
    """Deletes all of a project's bindings to an account. Those in use stay until their last user is gone."""
    namespace = visit.namespace
    account = visit.query.get("account", "")
    found = [
        it
        for it in await reader.listed_bindings(visit, namespace)
        if "/".join(secret_of(it)) == account
    ]
    if not (bindings := [each for each in found if not _is_terminating(each)]):
        raise ConsoleError(
            f"The namespace {namespace} has no access to the account {account}.", 404
        )
    for each in bindings:
        await visit.require("delete", BINDING_PLURALS[each["kind"]], *namespace_and_name(each))
    confirmation = fingerprint([each["metadata"]["uid"] for each in bindings])
    if visit.form.get("confirm") == confirmation:
        with visit.attempt():
            for each in bindings:
                options = {"preconditions": {"uid": each["metadata"]["uid"]}}
                await visit.call(
                    "DELETE",
                    path_of(BINDING_PLURALS[each["kind"]], *namespace_and_name(each)),
                    options,
                )
            raise web.HTTPSeeOther(f"/namespaces/{namespace}?done=ended")
    elif visit.posted:
        visit.error = ConsoleError(
            "The namespace's bindings have changed in the meantime. Review them and try again.", 409
        )
    names = {each["metadata"]["name"] for each in bindings}
    return Screen(
        "end_access",
        account=account,
        names=sorted(names),
        users=await listings.users_of_bindings(visit, namespace, names),
        confirmation=confirmation,
    )


async def unbind(visit: Visit) -> Screen:
    namespace, kind, name = (visit.query.get(each, "") for each in ("project", "kind", "binding"))
    quota = visit.namespace, visit.name
    found = [it for it in await reader.listed_bindings(visit, namespace) if quota in quotas_of(it)]
    by_name = {
        (own_namespace(each), each["kind"], each["metadata"]["name"]): each for each in found
    }
    if (binding := by_name.get((namespace, kind, name))) is None:
        raise ConsoleError(
            f"There is no binding {namespace}/{name} that refers to this quota.", 404
        )
    await visit.require("patch", BINDING_PLURALS[kind], namespace, name)
    rest = [each for each in quotas_of(binding) if each != quota]
    if visit.form.get("confirm") == fingerprint(rest):
        with visit.attempt():
            await _set_quotas(visit, binding, rest)
            raise web.HTTPSeeOther(f"/quotas/{visit.namespace}/{visit.name}?done=unbound")
    return Screen(
        "unbind",
        binding=binding,
        rest=rest,
        users=await listings.users_of_bindings(visit, namespace, {name}),
        confirmation=fingerprint(rest),
    )


async def _set_quotas(visit: Visit, binding: Object, quotas: Iterable[tuple[str, str]]) -> None:
    metadata = binding["metadata"]
    patch = {
        "metadata": {"resourceVersion": metadata["resourceVersion"]},
        "quotas": [{"namespace": namespace, "name": name} for namespace, name in quotas],
    }
    path = path_of(BINDING_PLURALS[binding["kind"]], metadata["namespace"], metadata["name"])
    await visit.call("PATCH", path, patch, content_type=MERGE_PATCH)
