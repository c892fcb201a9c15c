"""Structural schemas. They are declared with the classes in `structural`, and compiled by `schema.Schema`.

A compiled schema prunes, defaults and validates objects, as apiextensions-apiserver does for custom
resources.
"""
