"""Field sets, and the types that compare and merge objects, as in sigs.k8s.io/structured-merge-diff.

field_set.py            sets of field paths, in the `fieldsV1` format
merge_types.py          the interface of merge types, and the types for scalars
list_types.py           the types for atomic lists, sets, and lists of type map
object_types.py         the types for objects with declared and undeclared fields
schema_conversion.py    the conversion of a kind's schema to merge types
"""
