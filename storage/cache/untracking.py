"""Hides cached values from Python's cyclic garbage collector.

A full collection holds the event loop for about 1 µs per object, and a create leaves up to sixteen objects in the cache
and its windows. None of them is part of a cycle, so reference counting alone frees them. CPython untracks tuples of
strings for the same reason.
"""

import ctypes
import gc
from typing import Final

_untrack: Final = ctypes.PYFUNCTYPE(None, ctypes.py_object)(
    ("PyObject_GC_UnTrack", ctypes.pythonapi)
)


def untrack(*values: object) -> None:
    """Only for values that can never be part of a cycle: such a cycle would not be freed."""
    for value in values:
        # The C function must not get an object without the collector's header, such as None.
        if gc.is_tracked(value):
            _untrack(value)
