"""The kinds in API version v1beta1.

Each kind has a module with a `Resource`, which declares its schema, defaults, validation, columns and
indexes. `register.py` lists them all. Discovery, OpenAPI, RBAC roles, storage, tables, patches and
managedFields are all derived from the `Resource`.
"""
