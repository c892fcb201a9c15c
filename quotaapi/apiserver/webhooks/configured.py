"""Keeps track of the configured webhooks, and matches requests against them."""

import logging
from collections.abc import Sequence
from dataclasses import dataclass

from admission.attributes import Attributes
from admission.policy.expression import Activation, ExpressionError, Runtime
from admission.policy.match_conditions import MatchConditions
from admission.policy.registration.configuration_source import MUTATING_WEBHOOKS, ConfigurationSource, Namespaces
from admission.policy.registration.match_criteria import MatchCriteria, is_for_group
from apis.meta import errors
from apis.meta.field_errors import go_quote
from apis.meta.values import Object

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, eq=False)
class ConfiguredWebhook:
    """One webhook from a webhook configuration object.

    `index` is its position among all webhooks of the same type (mutating or validating). `ca_bundle` is
    base64-encoded PEM, or empty to use the system's CAs. `selector_error` describes an invalid selector, if
    there is one. Old releases of kube-apiserver accepted invalid selectors, so a cluster may still contain
    some.
    """

    name: str
    configuration: str
    index: int
    mutating: bool
    criteria: MatchCriteria
    selector_error: str
    conditions: MatchConditions | None
    url: str
    ca_bundle: str
    review_versions: Sequence[str]
    timeout_seconds: int
    fails_open: bool
    supports_dry_run: bool
    reinvocable: bool


class ConfiguredWebhooks:
    """Tracks either the mutating or the validating webhooks that apply to one API group."""

    def __init__(
        self, group: str, kind: str, source: ConfigurationSource, namespaces: Namespaces, runtime: Runtime
    ) -> None:
        self._group = group
        self._mutating = kind == MUTATING_WEBHOOKS
        self._namespaces = namespaces
        self._runtime = runtime
        self._webhooks: Sequence[ConfiguredWebhook] | None = None
        source.follow(kind, self._replace)

    def all(self) -> Sequence[ConfiguredWebhook]:
        """Returns the webhooks in the order in which to call them.

        A webhook is only included if it has a rule for this API group.

        Raises a 503 error if the webhook configurations haven't been loaded yet.
        """
        if self._webhooks is None:
            raise errors.service_unavailable("not yet ready to handle request: admission webhooks are not loaded")
        return self._webhooks

    async def selects(self, webhook: ConfiguredWebhook, attributes: Attributes) -> bool:
        """Returns whether a webhook's rules and selectors match a request.

        Raises StatusError if that can't be determined.
        """
        criteria = webhook.criteria
        if not criteria.matches(attributes):
            return False
        if webhook.selector_error:
            raise errors.internal_error(f"webhook {go_quote(webhook.name)}: {webhook.selector_error}")
        if criteria.needs_namespace(attributes):
            namespace = await self._namespaces.namespace(attributes.namespace)
            if namespace is None:
                raise errors.namespace_not_found(attributes.namespace)
            return criteria.matches_namespace(namespace)
        return True

    async def matches(self, webhook: ConfiguredWebhook, attributes: Attributes) -> bool:
        """Returns whether to call a webhook, based on its rules, selectors and matchConditions.

        If a matchCondition can't be evaluated, a webhook with `failurePolicy: Ignore` is skipped. Any other
        error raises StatusError, which refuses the request.
        """
        if not await self.selects(webhook, attributes):
            return False
        if webhook.conditions is None:
            return True
        try:
            return await webhook.conditions.all_match(Activation(attributes, self._runtime))
        except ExpressionError as error:
            _log.warning("cannot evaluate the matchConditions of webhook %s: %s", webhook.name, error)
            if webhook.fails_open:
                return False
            raise errors.forbidden(attributes.resource, attributes.name, str(error)) from None

    def _replace(self, configurations: Sequence[Object]) -> None:
        listed = (
            (configuration["metadata"]["name"], fields)
            for configuration in configurations
            for fields in configuration.get("webhooks") or ()
        )
        self._webhooks = [
            self._parse(name, index, fields)
            for index, (name, fields) in enumerate(listed)
            if is_for_group(self._group, fields.get("rules"))
        ]

    def _parse(self, configuration: str, index: int, fields: Object) -> ConfiguredWebhook:
        try:
            criteria = MatchCriteria.of_webhook(fields)
            selector_error = ""
        except ValueError as error:
            criteria = MatchCriteria.of_webhook({"rules": fields["rules"]})
            selector_error = str(error)
        conditions = fields.get("matchConditions")
        labels = fields["name"], "webhook", "admit" if self._mutating else "validating"
        return ConfiguredWebhook(
            name=fields["name"],
            configuration=configuration,
            index=index,
            mutating=self._mutating,
            criteria=criteria,
            selector_error=selector_error,
            conditions=MatchConditions(conditions, labels) if conditions else None,
            url=_url(fields["clientConfig"]),
            ca_bundle=fields["clientConfig"].get("caBundle", ""),
            review_versions=fields["admissionReviewVersions"],
            timeout_seconds=fields.get("timeoutSeconds", 10),
            fails_open=fields.get("failurePolicy") == "Ignore",
            supports_dry_run=fields["sideEffects"] in ("None", "NoneOnDryRun"),
            reinvocable=fields.get("reinvocationPolicy") == "IfNeeded",
        )


def _url(client_config: Object) -> str:
    """Returns the URL of a webhook.

    A Service is addressed as `NAME.NAMESPACE.svc`, so the webhook's certificate must be valid for that name.
    """
    service = client_config.get("service")
    if service is None:
        return str(client_config["url"])
    host = f"{service['name']}.{service['namespace']}.svc:{service.get('port', 443)}"
    return f"https://{host}{service.get('path') or '/'}"
