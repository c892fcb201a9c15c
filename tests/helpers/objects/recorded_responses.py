"""Loads kube-apiserver's responses to the scenarios in `tests/conformance/api`."""

from pathlib import Path

from apis.meta.encoding.codec import decode_json
from apis.meta.values import Object

RECORDED = Path(__file__).parents[2] / "conformance" / "api" / "kube-apiserver.json"


def recorded_responses() -> dict[str, list[Object]]:
    """Returns kube-apiserver's transcript of each scenario."""
    transcripts: dict[str, list[Object]] = decode_json(RECORDED.read_bytes()).value
    return transcripts
