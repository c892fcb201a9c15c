"""Stores objects in etcd, by key and revision. This package knows nothing about HTTP, users or API kinds.

It uses these terms:

* A *revision* is etcd's counter. A *version* is a resourceVersion. One revision can contain several writes,
  and each of them has its own version (see `versioner`).
* A *transaction* is a set of writes that the server wants to apply atomically. Its *guards* are the revisions
  that it requires certain keys to have.
* A *Txn* is an etcd transaction. Several of ours can be merged into one Txn (see `etcd.group_commit`).
"""
