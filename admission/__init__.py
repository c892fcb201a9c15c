"""Admission control, which decides whether one operation on one object is allowed.

It applies defaults, and checks references, limits and quotas. It knows nothing about HTTP or etcd.
"""
