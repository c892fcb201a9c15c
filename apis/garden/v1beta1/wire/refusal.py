"""Static types for the JSON form of a Refusal."""

from typing import TypedDict

from apis.garden.v1beta1.wire.common import RawObject


class RawExceeded(TypedDict, total=False):
    quota: str
    metric: str
    reason: str


class RawRefusal(RawObject, total=False):
    date: str
    workload: str
    team: str
    quota: str
    metric: str
    reason: str
    alsoExceeded: list[RawExceeded]
    action: str
    count: int
    lastTime: str
