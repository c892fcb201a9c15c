"""Reading an audit policy, and the messages for a wrong one."""

from collections.abc import Sequence

import pytest

from quotaapi.apiserver.observability.audit.policy import GroupResources, Level, Recording, Rule
from quotaapi.apiserver.observability.audit.policy_file import read_policy
from quotaapi.apiserver.options.config_file import ConfigFileError

HEAD = "apiVersion: audit.k8s.io/v1\nkind: Policy\n"


def read(tmp_path, text: str) -> Sequence[Rule]:
    path = tmp_path / "policy.yaml"
    path.write_text(text)
    return read_policy(path)


def test_every_field_is_read(tmp_path) -> None:
    text = f"""{HEAD}
metadata: {{name: ours}}
omitStages: [RequestReceived]
omitManagedFields: true
rules:
- level: RequestResponse
  users: [ann]
  userGroups: [admins]
  verbs: [create]
  namespaces: [dev]
  resources: [{{group: example.com, resources: [shoots], resourceNames: [one]}}]
  omitStages: [Panic]
  omitManagedFields: false
- level: Metadata
  nonResourceURLs: [/metrics]
"""
    one = frozenset[str]
    assert read(tmp_path, text) == [
        Rule(
            Recording(Level.RESPONSE, one({"RequestReceived", "Panic"})),
            one({"ann"}),
            one({"admins"}),
            one({"create"}),
            one({"dev"}),
            (GroupResources("example.com", ("shoots",), one({"one"})),),
        ),
        Rule(Recording(Level.METADATA, one({"RequestReceived"}), omit_managed_fields=True), paths=("/metrics",)),
    ]


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("[]", r"Policy .*audit.k8s.io/v1\b"),
        ("apiVersion: audit.k8s.io/v1beta1\nkind: Policy", r"Policy .*audit.k8s.io/v1\b"),
        (HEAD, "rules: Required value"),
        (f"{HEAD}rules: []", "at least 1 items"),
        (f"{HEAD}rules: [{{}}]", r"rules\[0\].level: Required value"),
        (f"{HEAD}rules: [{{level: metadata}}]", 'Unsupported value: "metadata"'),
        (f"{HEAD}rules: [{{level: None, namespace: [x]}}]", r'unknown field "rules\[0\].namespace"'),
        (f"{HEAD}rules: [{{level: None, level: Metadata}}]", r'duplicate field "rules\[0\].level"'),
        (f"{HEAD}omitStages: [Begin]\nrules: [{{level: None}}]", r"omitStages\[0\]: Unsupported"),
        (f"{HEAD}rules: [{{level: None, nonResourceURLs: [metrics]}}]", r"nonResourceURLs\[0\]: Invalid.*slash"),
        (f"{HEAD}rules: [{{level: None, nonResourceURLs: [/a*b]}}]", r"nonResourceURLs\[0\]: Invalid.* \* "),
        (f"{HEAD}rules: [{{level: None, nonResourceURLs: [/], namespaces: [x]}}]", "Forbidden"),
        (f"{HEAD}rules: [{{level: None, resources: [{{group: a/v1}}]}}]", r"resources\[0\].group"),
        (f"{HEAD}rules: [{{level: None, resources: [{{resourceNames: [x]}}]}}]", "Required value"),
        ("{", "policy.yaml: "),
    ],
)
def test_a_wrong_policy_is_refused_with_the_file_and_the_field(tmp_path, text, why) -> None:
    with pytest.raises(ConfigFileError, match=why) as refused:
        read(tmp_path, text)

    assert str(refused.value).startswith(f"{tmp_path / 'policy.yaml'}: ")
