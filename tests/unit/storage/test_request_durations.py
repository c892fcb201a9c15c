"""Which labels the requests to etcd have."""

from apis.garden.storage_keys import binding_ledger_key, object_key, resource_prefix
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import Delete, Put, Transaction
from storage.etcd.request_durations import observe, observe_writes

GROUP = "garden.sapcloud.io"


def test_each_write_of_a_transaction_counts_as_what_it_does_to_its_resource(counted) -> None:
    new, old, gone = (object_key("shoots", "ns", name) for name in ("new", "old", "gone"))
    ledger = binding_ledger_key("secretbindings", "ns", "binding")

    observe_writes(
        Transaction(
            {new: 0, old: 3, gone: 4, ledger: 5, "only/read": 6},
            [Put(new, b"{}"), Put(old, b"{}"), Delete(gone), Put(ledger, b"{}")],
        ),
        0.01,
    )

    assert counted.by_labels("etcd_requests_total") == {
        ("create", GROUP, "shoots"): 1,
        ("update", GROUP, "shoots"): 1,
        ("delete", GROUP, "shoots"): 1,
        ("update", "", ""): 1,
    }


def test_lists_and_the_servers_own_keys_have_their_labels_too(counted) -> None:
    for key in (resource_prefix("shoots"), resource_prefix("shoots", "ns")):
        observe("list", key, 0.01)
    for key in ("", f"{INTERNAL}progress", f"{INTERNAL}epochs/1"):
        observe("get", key, 0.01)

    assert counted.by_labels("etcd_requests_total") == {("list", GROUP, "shoots"): 2, ("get", "", ""): 3}
