"""Which of the hub's namespaces a member's namespace is charged to."""

from unittest.mock import Mock

from apis.kubernetes.namespaces import NAME_LABEL
from quotaapi.meter.cluster.namespaces import Namespace, Namespaces
from quotaapi.meter.settings import MeterSettings


def test_a_stand_alone_server_is_assumed_to_have_the_labels_of_the_member() -> None:
    namespaces = Namespaces(Mock(), Mock(), MeterSettings("east", has_remote_server=True), lambda _name: None)
    own, _ = namespaces.informers
    own.put({"metadata": {"name": "shop", "labels": {"team": "sales"}}})

    assert namespaces.on_hub("shop") == Namespace({"team": "sales", NAME_LABEL: "shop"})
    assert namespaces.on_hub("unknown") == Namespace({NAME_LABEL: "unknown"})
