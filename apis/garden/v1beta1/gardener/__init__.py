"""The kinds for Gardener's users.

Each module is named after its kind, except for `workers` and `gardener_fields`, which are parts of their schemas.
"""
