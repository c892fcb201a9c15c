"""The `quotaapi verify` command, which recomputes every ledger at every revision that etcd still has.

These terms are used throughout the package:

* An object's *charge* is the amounts that it counts against quotas, such as 2 CPUs.
* A *ledger* is a stored sum of charges, such as the usage of a quota or a namespace.
* A *binding*, such as a SecretBinding, lists the quotas for the objects that refer to it.

Only the modules `command`, `checkpoint` and `revisions` do I/O. The other modules rely on the server's code
for just three things: storage keys, limits, and finding an object's bindings. They share no arithmetic with
quota admission, so that a bug there isn't repeated here.
"""
