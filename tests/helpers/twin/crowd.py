"""Other programs' policies and webhooks, whose rules cover all API groups."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from uuid import uuid4

from tests.helpers.fakes.webhooks import RawResponse, Script, WebhookServer, configuration, mutate, silent
from tests.helpers.kubernetes.applications import as_yaml
from tests.helpers.kubernetes.cluster import Object, RealCluster, try_create
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_core
from tests.helpers.twin.objects import with_cost_center

EVERYTHING = a_rule(apiGroups=["*"], resources=["*"], operations=["CREATE", "UPDATE"])
WITH_SUBRESOURCES = EVERYTHING | {"resources": ["*/*"]}

_OUTSIDE_SYSTEM = {
    "matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system"]}]
}


class Crowd:
    """Each method returns a context manager, during which kube-apiserver applies a policy or calls webhooks."""

    def __init__(self, cluster: RealCluster, server: WebhookServer) -> None:
        self._cluster = cluster
        self._server = server

    def requiring_label(self, **fields: object) -> AbstractContextManager[None]:
        """Requires a cost center on all namespaced kinds outside kube-system. `fields` override the policy's spec."""
        match = {"resourceRules": [EVERYTHING | {"scope": "Namespaced"}], "namespaceSelector": _OUTSIDE_SYSTEM}
        expression = "has(object.metadata.labels) && 'cost-center' in object.metadata.labels"
        policy = a_policy("cost-center", expression)
        policy["spec"] |= {"matchConstraints": match, **fields}

        def is_active() -> bool:
            unlabeled = a_core("ConfigMap", "unlabeled", "default")
            return b"cost-center" in try_create(self._cluster, unlabeled, "--dry-run=server").stderr

        return self._applied(is_active, policy, a_policy_binding("cost-center"))

    def annotating(self) -> AbstractContextManager[None]:
        """Gives everything an annotation, except for access reviews, which kube-apiserver would then reject."""
        return self._calling(configuration("Mutating", "annotate", self._webhook("annotate", _annotate)))

    def hanging(self, mutating_seconds: int, validating_seconds: int, **fields: object) -> AbstractContextManager[None]:
        """Adds two webhooks that never respond, and fail open after these times."""
        first = self._webhook("first", silent, timeoutSeconds=mutating_seconds, **fields)
        second = self._webhook("second", silent, timeoutSeconds=validating_seconds, **fields)
        return self._calling(configuration("Mutating", "hang", first), configuration("Validating", "hang", second))

    def _webhook(self, name: str, script: Script, **fields: object) -> Object:
        return self._server.webhook(f"{name}.example.com", script, rules=[EVERYTHING], failurePolicy="Ignore") | fields

    def _calling(self, *configurations: Object) -> AbstractContextManager[None]:
        path = f"/{configurations[-1]['webhooks'][0]['name']}"

        def is_active() -> bool:
            name = uuid4().hex
            try_create(self._cluster, with_cost_center(a_core("ConfigMap", name, "default")), "--dry-run=server")
            calls = (call for call in self._server.calls if call.target.startswith(path))
            return any(call.review["request"].get("name") == name for call in calls)

        return self._applied(is_active, *configurations)

    @contextmanager
    def _applied(self, is_active: Callable[[], bool], *objects: Object) -> Iterator[None]:
        self._cluster.apply(*objects)
        try:
            self._cluster.wait(is_active)
            yield
        finally:
            self._cluster.kubectl("delete", "-f-", stdin=as_yaml(objects))
            self._cluster.wait(lambda: not is_active())


def _annotate(request: Object) -> Object | RawResponse | None:
    if request["resource"]["group"] == "authorization.k8s.io":
        return {"allowed": True}
    annotations = request["object"]["metadata"].get("annotations", {}) | {"example.com/seen": "true"}
    return mutate({"op": "add", "path": "/metadata/annotations", "value": annotations})(request)
