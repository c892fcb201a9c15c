"""Scenarios of watches."""

from tests.conformance.api.steps import (
    IDENTITY,
    METADATA,
    QUOTAS,
    CollectEvents,
    Scenarios,
    Watch,
    delete,
    get,
    patch,
    post,
    quota,
)

SCENARIOS: Scenarios = {
    "watch-events": [
        post(quota("a"), save=IDENTITY),
        Watch({"watch": "1", "resourceVersion": "{rv:a}", "timeoutSeconds": "3"}),
        post(quota("b")),
        patch({"metadata": {"labels": {"x": "1"}}}),
        delete("b"),
        CollectEvents(),
    ],
    "watch-from-zero": [
        post(quota("a")),
        Watch({"watch": "true", "resourceVersion": "0", "timeoutSeconds": "2"}),
        CollectEvents(),
    ],
    "watch-no-version": [
        post(quota("a")),
        Watch({"watch": "true", "timeoutSeconds": "2"}),
        post(quota("b")),
        CollectEvents(),
    ],
    "watch-selector-transitions": [
        post(quota("a", labels={"on": "1"}), save=IDENTITY),
        Watch({"watch": "1", "resourceVersion": "{rv:a}", "labelSelector": "on=1", "timeoutSeconds": "3"}),
        patch({"metadata": {"labels": {"on": "0"}}}),
        patch({"metadata": {"labels": {"on": "1"}}}),
        patch({"metadata": {"labels": {"z": "1"}}}),
        delete(),
        CollectEvents(),
    ],
    "watch-one-name": [
        post(quota("a"), save=IDENTITY),
        Watch({"watch": "1", "fieldSelector": "metadata.name=b", "resourceVersion": "{rv:a}", "timeoutSeconds": "2"}),
        post(quota("b")),
        post(quota("c")),
        CollectEvents(),
    ],
    "watch-initial-events": [
        post(quota("a")),
        post(quota("b")),
        Watch(
            {
                "watch": "1",
                "sendInitialEvents": "true",
                "resourceVersionMatch": "NotOlderThan",
                "allowWatchBookmarks": "true",
                "timeoutSeconds": "3",
            },
            headers=METADATA,
        ),
        post(quota("c")),
        CollectEvents(),
        get(QUOTAS, query={"watch": "1", "sendInitialEvents": "true"}),
        get(QUOTAS, query={"sendInitialEvents": "true"}),
    ],
    "watch-too-old": [
        post(quota("a")),
        Watch({"watch": "1", "resourceVersion": "1", "timeoutSeconds": "2"}),
        CollectEvents(),
        get(QUOTAS, query={"watch": "1", "resourceVersion": "abc", "timeoutSeconds": "1"}),
    ],
    "watch-as-table": [
        post(quota("a"), save=IDENTITY),
        Watch({"watch": "1", "resourceVersion": "{rv:a}", "timeoutSeconds": "2"}, headers=METADATA),
        post(quota("b")),
        CollectEvents(),
    ],
}
