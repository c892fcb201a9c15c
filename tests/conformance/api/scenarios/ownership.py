"""Scenarios of managedFields and server-side apply."""

from tests.conformance.api.steps import APPLY, QUOTAS, Request, Scenarios, apply, get, patch, post, quota, ready

SCENARIOS: Scenarios = {
    "managed-fields": [
        post(quota(), query={"fieldManager": "alice"}),
        patch({"metadata": {"labels": {"x": "1"}}}, query={"fieldManager": "bob"}),
        patch({"spec": {"metrics": {"cpu": "3", "gpu": "1"}}}),
        patch({"status": ready("R1")}, path=QUOTAS + "/a/status", query={"fieldManager": "ctl"}),
        patch({"metadata": {"managedFields": [{}]}}),
        get(QUOTAS + "/a"),
        post(quota("b"), query={"fieldManager": "x" * 129}),
    ],
    "apply-create-and-own": [
        apply(quota(metrics={"cpu": "1", "memory": "1Gi"}), "alice"),
        apply(quota(metrics={"cpu": "1"}), "alice"),
        get(QUOTAS + "/a"),
        apply(quota(metrics={"cpu": "2"}), "bob"),
        apply(quota(metrics={"cpu": "2"}), "bob", force="true"),
        apply(quota(metrics={"cpu": "2"}), "alice"),
        get(QUOTAS + "/a"),
    ],
    "apply-errors": [
        Request("PATCH", QUOTAS + "/a", body=quota(), content=APPLY),
        apply({"metadata": {"name": "a"}}, "m"),
        apply({**quota(), "kind": "Shoot"}, "m"),
        apply(quota("b"), "m"),
        apply("{", "m"),
        apply("a: [", "m"),
        apply({**quota(), "extra": 1}, "m"),
        apply(
            quota(
                managedFields=[
                    {
                        "manager": "x",
                        "operation": "Apply",
                        "apiVersion": "garden.sapcloud.io/v1beta1",
                        "fieldsType": "FieldsV1",
                        "fieldsV1": {},
                    }
                ]
            ),
            "m",
        ),
        apply(quota(resourceVersion="1"), "m"),
        patch(quota(), query={"force": "true"}),
        apply(quota(), "m", dryRun="All"),
        get(QUOTAS + "/a"),
    ],
    "apply-over-update": [
        post(quota(metrics={"cpu": "1"}), query={"fieldManager": "creator"}),
        apply(quota(metrics={"cpu": "5"}), "alice"),
        apply(quota(metrics={"cpu": "1"}), "alice"),
        patch({"spec": {"metrics": {"cpu": "9"}}}, query={"fieldManager": "creator"}),
        apply(quota(metrics={"cpu": "1"}), "alice"),
        get(QUOTAS + "/a"),
    ],
    "apply-status": [
        apply(quota(), "alice"),
        apply(
            {"apiVersion": "garden.sapcloud.io/v1beta1", "kind": "Quota", "status": ready("R1")},
            "ctl",
            path=QUOTAS + "/a/status",
        ),
        get(QUOTAS + "/a"),
    ],
    "apply-no-op-keeps-version": [apply(quota(), "alice"), apply(quota(), "alice"), apply(quota(), "alice")],
}
