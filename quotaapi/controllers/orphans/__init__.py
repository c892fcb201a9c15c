"""The controllers for objects whose owner or namespace is gone.

`garbage_collector` deletes the former, using `owner_graph`. `orphaned_objects` reports the latter.
"""
