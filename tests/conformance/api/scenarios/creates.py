"""Scenarios of creates and their validation."""

from tests.conformance.api.steps import GROUP, NAMESPACE, QUOTAS, Scenarios, get, patch, post, quota

SCENARIOS: Scenarios = {
    "create-get-conflict": [post(quota()), get(QUOTAS + "/a"), post(quota()), get(QUOTAS + "/missing"), get(QUOTAS)],
    "create-bad-names": [
        post(quota("UPPER")),
        post(quota("a_b")),
        post(quota("")),
        post(quota("-x")),
        post(quota("x" * 254)),
        post(quota(None)),
        post(quota("a.b")),
        post(quota("a", namespace="elsewhere")),
    ],
    "create-bad-bodies": [
        post("{"),
        post("[]"),
        post(""),
        post("null"),
        post({"kind": "Quota"}),
        post({**quota(), "kind": "Wrong"}),
        post({**quota(), "apiVersion": "other/v1"}),
        post({**quota(), "apiVersion": "garden.sapcloud.io/v2"}),
        post(quota(), content="text/plain"),
        post(quota("y"), content="application/yaml"),
        post(
            "apiVersion: garden.sapcloud.io/v1beta1\nkind: Quota\nmetadata: {name: yy}\nspec: "
            "{scope: project, metrics: {cpu: 3}}\n",
            content="application/yaml",
        ),
        post(quota("z", resourceVersion="7")),
        post({**quota("w"), "metadata": {"name": "w", "labels": {"a": 1}}}),
    ],
    "generate-name": [post(quota(None, generateName="gen-")), post(quota(None, generateName="gen-"))],
    "metadata-ignored-on-create": [
        post(
            {
                **quota(
                    "a",
                    uid="11111111-2222-3333-4444-555555555555",
                    generation=9,
                    creationTimestamp="2001-01-01T00:00:00Z",
                    selfLink="/x",
                )
            }
        ),
        get(QUOTAS + "/a"),
    ],
    "metadata-validation": [
        post(quota("a", labels={"-bad": "x"})),
        post(quota("a", labels={"ok": "bad value"})),
        post(quota("a", labels={"x" * 64: "v"})),
        post(quota("a", annotations={"bad key": "x"})),
        post(quota("a", annotations={"ok": "any value {}"})),
        post(quota("b", ownerReferences=[{"apiVersion": "v1", "kind": "Pod", "name": "p"}])),
        post(
            quota(
                "b",
                ownerReferences=[
                    {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u1", "controller": True},
                    {"apiVersion": "v1", "kind": "Pod", "name": "q", "uid": "u2", "controller": True},
                ],
            )
        ),
        post(quota("c", finalizers=["nodomain"])),
        post(quota("d", finalizers=["x.y/z"])),
    ],
    "schema-validation": [
        post({**quota(), "spec": {"metrics": {"cpu": "1"}}}),
        post({**quota(), "spec": {"scope": "galaxy", "metrics": {"cpu": "1"}}}),
        post({**quota(), "spec": {"scope": "project"}}),
        post({**quota(), "spec": {"scope": "project", "metrics": {"cpu": "1"}, "clusterLifetimeDays": 0}}),
        post({**quota(), "spec": {"scope": "project", "metrics": {"cpu": "1"}, "clusterLifetimeDays": "7"}}),
        post({**quota(), "spec": {"scope": 5, "metrics": {"cpu": "1"}}}),
        post({**quota(), "spec": []}),
        post({**quota(), "spec": {"scope": "project", "metrics": []}}),
    ],
    "unknown-fields": [
        post({**quota("a"), "extra": 1}),
        get(QUOTAS + "/a"),
        post({**quota("b"), "extra": 1}, query={"fieldValidation": "Strict"}),
        post({**quota("c"), "extra": 1}, query={"fieldValidation": "Warn"}),
        post({**quota("d"), "extra": 1}, query={"fieldValidation": "Ignore"}),
        post(
            '{"apiVersion":"garden.sapcloud.io/v1beta1","kind":"Quota","metadata":{"name":"e","name":"f"},"spec":{"scope":"project","metrics":{"cpu":"1"}}}',
            query={"fieldValidation": "Strict"},
        ),
        post({**quota("g")}, query={"fieldValidation": "Bogus"}),
        patch({"spec": {"nope": 1}}, query={"fieldValidation": "Strict"}),
        patch({"spec": {"nope": 1}}),
        get(QUOTAS + "/a"),
    ],
    "cluster-scoped": [
        post(
            {
                "apiVersion": "garden.sapcloud.io/v1beta1",
                "kind": "CloudProfile",
                "metadata": {"generateName": "gen-", "namespace": "{ns}"},
                "spec": {},
            },
            path=GROUP + "/cloudprofiles",
        ),
        get(NAMESPACE + "/cloudprofiles"),
        get(GROUP + "/cloudprofiles/none-such"),
    ],
}
