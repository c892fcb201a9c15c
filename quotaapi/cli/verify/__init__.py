"""The command `quotaapi verify`, which recounts every ledger at every revision that etcd still has.

Only `command`, `revisions` and `sources` do I/O. The other modules only ask a charged kind for the
bindings of an object, and share no arithmetic with quota admission, so that an error there is not
repeated here.
"""
