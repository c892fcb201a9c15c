"""The command `quotaapi verify`, which recounts every ledger at every revision that etcd still has.

Only `command`, `checkpoint` and `revisions` do I/O. The other modules take only keys, limits and the
bindings of an object from the server's code. They share no arithmetic with quota admission, so that an error there is not
repeated here.
"""
