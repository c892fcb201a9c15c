"""The types that admission, which decides, and storage, which commits, share.

    record.py        a stored value: the object's JSON, and a header with data of the server
    transaction.py   guards, writes and outcomes
    transactor.py    the interface that storage implements and admission uses

A *revision* is etcd's; a *resourceVersion* is `revision * 1000 + position`.
"""
