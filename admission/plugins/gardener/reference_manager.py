"""Checks the references from a secret binding to its secret and quotas, and from a shoot to its CloudProfile.

The referenced objects must exist, and the author of a binding must be allowed to read its secret and quotas.
In an update, only the changed references are checked. So a binding can still be labelled after its secret has
been deleted.

Quotas and bindings are stored in this server's etcd. The transaction that stores an object checks that they
still exist, so no race can leave a dangling reference. That isn't possible for secrets,
which are stored elsewhere.

A binding's secret is looked up again whenever a shoot or claim that uses the binding is created or increases
its usage. If the secret is missing then, the result depends on the binding:

* An ordinary binding had its secret when it was created. The client only gets a warning.
* A binding with the annotation `ALLOW_MISSING` can be created before its secret. The request is refused.

By default, the server isn't permitted to read secrets. It then assumes that they exist, and tells a binding's author
so. An outage is different: a request that depends on the answer fails.
"""

from collections.abc import Iterator

from admission.attributes import Attributes
from admission.claims import CLAIM_KIND, FOR_OBSERVATION
from admission.cluster_lookups import ReferenceChecker
from admission.plugins.lookups import SHOOTS, Bindings, Profiles
from admission.quota.model.usage import decode, difference
from admission.quota.model.views import BindingView
from admission.quota.write_rules.charged_change import CHECKED_BINDINGS
from admission.shoots.kind import SHOOT_KIND
from admission.shoots.prices.demand import is_reduction, provider_of, same_demand
from admission.shoots.prices.price_lists import of_record
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.gardener.secretbindings import (
    BINDING_PLURALS,
    PROFILE_LABEL,
    allows_missing,
    missing_reference,
    missing_warning,
    quotas_of,
    secret_of,
)
from apis.garden.v1beta1.metering.quotaclaim import charged_of
from apis.group import GROUP
from apis.meta.errors import StatusError
from apis.meta.field_errors import invalid, object_not_found
from apis.meta.unstructured import text_at
from apis.meta.values import Object

PROFILE = "spec.cloud.profile"


class ReferenceManager:
    def __init__(self, checker: ReferenceChecker, profiles: Profiles, bindings: Bindings) -> None:
        self._checker = checker
        self._profiles = profiles
        self._bindings = bindings

    async def validate(self, attributes: Attributes) -> None:
        obj = attributes.obj
        if obj is None or attributes.subresource:
            return
        if attributes.resource.kind in BINDING_PLURALS:
            await self._binding(attributes, obj)
        elif attributes.resource.plural == SHOOTS:
            await self._shoot(attributes, obj)
            if _shoot_grows(obj, attributes.old):
                await self._secret(attributes, *SHOOT_KIND.bindings(obj))
        elif attributes.resource is CLAIM_KIND.resource:
            for key in CLAIM_KIND.bindings(obj):
                if _claim_grows(attributes, obj):
                    await self._secret(attributes, key)

    async def _binding(self, attributes: Attributes, binding: Object) -> None:
        old = attributes.old
        secret = secret_of(binding)
        new_secret = old is None or secret_of(old) != secret
        known = () if old is None else quotas_of(old)
        quotas = [quota for quota in quotas_of(binding) if quota not in known]
        # Permission comes first: users who may not read a secret must not learn whether it exists.
        if new_secret and not await self._may_get(attributes, "", "secrets", secret):
            raise _unreadable(attributes, "secret", secret)
        for quota in quotas:
            if not await self._may_get(attributes, GROUP, "quotas", quota):
                raise _unreadable(attributes, "quota", quota)
        becomes_strict = allows_missing(old) and not allows_missing(binding)
        if not (new_secret or becomes_strict):
            return
        exists = await self._checker.secret_exists(*secret)
        if exists is None:
            attributes.warnings.append(
                f"secretRef.name: the existence of the Secret {'/'.join(secret)} was not checked, because quotaapi's "
                "servers may not read it. To allow that, set the Helm value readSecrets, or give them the role "
                "quotaapi:secret-reader"
            )
        elif not exists:
            if not allows_missing(binding):
                raise attributes.invalid(missing_reference("secretRef.name", "Secret", *secret))
            attributes.warnings.append(missing_warning("secretRef.name", "Secret", *secret))

    async def _may_get(self, attributes: Attributes, group: str, resource: str, target: tuple[str, str]) -> bool:
        return await self._checker.may(attributes.user, "get", group, resource, *target)

    async def _shoot(self, attributes: Attributes, shoot: Object) -> None:
        """Checks that a shoot's CloudProfile exists and supports the shoot's provider.

        An update is only checked if it changes the provider. A stored shoot keeps its own copy of the prices,
        so it can still be updated after its profile has been deleted.
        """
        cloud = shoot["spec"]["cloud"]
        old = attributes.old
        provider = provider_of(cloud)
        if old is not None and provider_of(old["spec"]["cloud"]) == provider:
            return
        profile = await self._profiles.profile(cloud["profile"])
        if profile is None:
            raise attributes.invalid(object_not_found(PROFILE, "CloudProfile", cloud["profile"]))
        if provider not in of_record(profile):
            detail = f"the profile has no {provider} section"
            raise attributes.invalid(invalid(PROFILE, cloud["profile"], detail))

    async def _secret(self, attributes: Attributes, key: str) -> None:
        """Checks that a binding's secret exists. `key` is the binding's storage key."""
        binding = await self._bindings.binding(key)
        attributes.relied_on[CHECKED_BINDINGS] = set() if binding is None else {binding.uid}
        if binding is None:
            return  # Quota admission refuses it.
        if attributes.old is None and attributes.resource.plural == SHOOTS:
            attributes.warnings.extend(_other_profile(attributes.obj, binding))
        try:
            exists = await self._checker.secret_exists(*binding.secret, cached=not binding.allows_missing)
        except StatusError:
            if binding.allows_missing:
                raise
            return  # Only a warning depends on the answer.
        if exists is False:
            name = split_object_key(key)[2]
            secret = "/".join(binding.secret)
            why = f"its secret binding {name} refers to the secret {secret}, which does not exist"
            if binding.allows_missing:
                raise attributes.forbidden(why)
            attributes.warnings.append(f"{why}: nothing can be provisioned without it")


def _other_profile(shoot: Object | None, binding: BindingView) -> Iterator[str]:
    """Yields a warning if a binding is meant for another cloud. Gardener didn't enforce that label either."""
    if binding.profile not in ("", profile := text_at(shoot, "spec", "cloud", "profile")):
        yield (
            f"spec.cloud.secretBindingRef: the binding {split_object_key(binding.key)[2]} has the label "
            f"{PROFILE_LABEL}={binding.profile}, but the Shoot uses the CloudProfile {profile}. It will be billed to "
            "that binding's account. If that is a mistake, create the Shoot again with another binding"
        )


def _shoot_grows(shoot: Object, old: Object | None) -> bool:
    return old is None or not (same_demand(shoot, old) or is_reduction(shoot, old))


def _claim_grows(attributes: Attributes, claim: Object) -> bool:
    if attributes.old is None:
        return FOR_OBSERVATION not in attributes.relied_on
    added = difference(decode(charged_of(claim)), decode(charged_of(attributes.old)))
    return max(added.values(), default=0) > 0


def _unreadable(attributes: Attributes, what: str, target: tuple[str, str]) -> StatusError:
    kind = attributes.resource.kind
    name = "/".join(target)
    why = f"{kind} cannot reference a {what} you are not allowed to read: you need the get verb on the {what} {name}"
    return attributes.forbidden(why)
