"""Generated requests to every endpoint and verb."""

import pytest
from hypothesis import HealthCheck, given, settings

from tests.faults.fuzz.strategies import Request, requests
from tests.faults.fuzz.target import Target
from tests.faults.fuzz.wire import request

pytestmark = [pytest.mark.integration, pytest.mark.slow]

EXAMPLES = 1000
"""About 15 ms each."""


@settings(max_examples=EXAMPLES, suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large])
@given(sent=requests())
def test_every_request_gets_a_response_and_refused_ones_change_nothing(target: Target, sent: Request) -> None:
    before = target.fingerprint()
    data = request(sent.method, sent.target, sent.headers, sent.body)

    answer = target.wire.send(data, method=sent.method, streams=sent.streams)

    assert answer is not None, "the server closed the connection"
    target.check(answer, before, reads=sent.reads, of_many=sent.method == "DELETE")
    if sent.method == "DELETE" and answer.status in (200, 202, 409) and not sent.reads:
        target.seed()
