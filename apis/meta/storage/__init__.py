"""The types that the `admission` and `storage` packages share.

Admission decides on writes, and storage commits them.

    record.py        a stored value, which consists of the object's JSON and a header with server data
    transaction.py   transactions, with their guards (preconditions), writes and outcomes
    transactor.py    the interface that storage implements and admission uses
    keys.py          builds and parses storage keys
    bases.py         avoids storing an object's spec again when only its status changes
    footprint.py     estimates how much memory a stored object takes

*Revision* always means an etcd revision. A *resourceVersion* is `revision * 1000 + position`, where the
position is the index of a write within its etcd transaction. All writes in a transaction share one revision,
so the position is needed to give each of them its own resourceVersion.
"""
