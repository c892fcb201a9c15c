"""Which namespaces a replica names in its heartbeats."""

from unittest.mock import Mock

import pytest

from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES, MAX_DELAYED
from quotaapi.kube.keys import Key
from quotaapi.meter.status.delays import find_delays

NOW = 1000
POD = Key("shop", "web")


@pytest.fixture
def inventory(monkeypatch) -> Mock:
    monkeypatch.setattr("quotaapi.meter.status.delays.time", Mock(monotonic=lambda: NOW))
    made = Mock(fault="", dispatcher=Mock(first_listed_at=0), objects=Mock(fault="", heard_at=NOW))
    made.is_selected = lambda key: key.namespace != "unmetered"
    made.claims = Mock(values={}, of=lambda _key: [])
    made.context.settings.shoot = None
    made.context.namespaces = Mock(informers=[], names=lambda: ["shop", "unmetered"], reported_name="hub-{}".format)
    return made


def test_a_recent_change_is_only_a_delay_if_it_was_refused_or_found_at_the_start(inventory) -> None:
    inventory.changes.out_of_sync = {POD: NOW - 1}
    assert find_delays(inventory, ()) == {}
    assert find_delays(inventory, {POD}) == {"hub-shop": 1}
    inventory.dispatcher.first_listed_at = NOW - 1
    assert find_delays(inventory, ()) == {"hub-shop": 1}


def test_a_claim_that_cannot_move_delays_both_namespaces(inventory) -> None:
    inventory.changes.out_of_sync = {POD: NOW - 30}
    inventory.claims.of = lambda _key: [Mock(namespace="previous")]

    assert find_delays(inventory, ()) == {"hub-shop": 30, "previous": 30}


def test_a_dead_watch_delays_the_metered_namespaces_since_its_last_sign_of_life(inventory) -> None:
    inventory.objects.heard_at = NOW - 60

    assert find_delays(inventory, ()) == {"hub-shop": 60}


def test_too_many_namespaces_stand_for_all(inventory) -> None:
    inventory.changes.out_of_sync = {Key(str(number), "web"): NOW - 30 for number in range(MAX_DELAYED + 1)}

    assert find_delays(inventory, ()) == {ALL_NAMESPACES: 30}
