"""kube-apiserver sends the meter only the updates that may change a price."""

from itertools import groupby

import pytest

from apis.meta.encoding.codec import encode
from tests.helpers.objects.update_examples import UPDATES

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def test_while_the_meter_is_down_only_updates_that_may_cost_more_fail(cluster, metering) -> None:
    team = metering.team({"pods": "99"})
    (here,) = team.namespaces
    examples = sorted(enumerate(UPDATES.items()), key=lambda entry: entry[1][1].expression)
    cluster.apply(
        *(update.old | {"metadata": {"name": f"old-{number}", "namespace": here}} for number, (_, update) in examples)
    )
    outcomes = {}

    for _, group in groupby(examples, key=lambda entry: entry[1][1].expression):
        (meter,) = metering.start()
        updates = list(group)
        specs = {update.resource: update.meter_spec for _, (_, update) in updates}
        metering.enforce(*(team.meter(resource, **spec) for resource, spec in specs.items()))
        meter.kill9()
        for number, (title, update) in updates:
            target = (f"{update.resource}/old-{number}", f"--subresource={update.subresource}")
            patch = ("--type=merge", "--dry-run=server", "-p", encode(update.patch).decode())
            error = cluster.kubectl("patch", *target, "-n", here, *patch, check=False).stderr
            outcomes[title] = b"failed calling webhook" in error or error or False

    assert outcomes == {title: update.reaches_meter for title, update in UPDATES.items()}
