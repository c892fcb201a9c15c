"""The audit events of 60 requests are those of kube-apiserver 1.36 for the same requests."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

import pytest

from apis.meta.encoding.codec import decode_json, encode_yaml
from tests.conformance.audit.exchanges import LEVELS, POLICY, TOKENS, send_all
from tests.helpers.server.process import ServerProcess

Object = dict[str, Any]

RECORDED: Final = Path(__file__).with_name("kube-apiserver.jsonl")

TIMES_AND_IDS: Final = frozenset(
    {"requestReceivedTimestamp", "stageTimestamp", "creationTimestamp", "resourceVersion", "uid"}
)


INTERNAL: Final = "meta.k8s.io/__internal"
"""kube-apiserver's own name of the version of DeleteOptions, which a client sends as `v1`."""


def comparable(value: Any) -> Any:
    """Without the values of times and ids, and without the annotations that only this server writes."""
    if isinstance(value, list):
        return [comparable(item) for item in value]
    if not isinstance(value, dict):
        return "v1" if value == INTERNAL else value
    return {
        key: "…" if key in TIMES_AND_IDS else comparable(item)
        for key, item in value.items()
        if not key.startswith("quota.")
    }


def events(lines: Iterable[bytes]) -> dict[tuple[str, str], Object]:
    """By audit ID and stage."""
    decoded = [decode_json(line).value for line in lines]
    found = {(event["auditID"], event["stage"]): comparable(event) for event in decoded}
    assert len(found) == len(decoded)
    return found


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> dict[tuple[str, str], Object]:
    directory = tmp_path_factory.mktemp("audit")
    log, policy, tokens = (directory / name for name in ("audit.log", "policy.yaml", "tokens.csv"))
    policy.write_bytes(encode_yaml(POLICY))
    tokens.write_text(TOKENS)
    arguments = [
        *("--audit-policy-file", str(policy), "--audit-log-path", str(log)),
        *("--token-auth-file", str(tokens)),
    ]
    with ServerProcess(directory / "data", arguments=arguments) as server:
        send_all(server.url, str(directory / "data" / "ca.crt"))
    return events(log.read_bytes().splitlines())


def test_there_is_an_event_for_each_one_of_kube_apiserver(written) -> None:
    assert written.keys() == events(RECORDED.read_bytes().splitlines()).keys()


@pytest.mark.parametrize("level", [*LEVELS[1:], "outside"])
def test_every_field_is_that_of_kube_apiserver(written, level) -> None:
    recorded = events(RECORDED.read_bytes().splitlines())

    differing = {
        key: (event, written.get(key))
        for key, event in recorded.items()
        if key[0].startswith(f"{level}-") and event != written.get(key)
    }

    assert differing == {}
