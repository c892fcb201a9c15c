"""Frees the unused part of orjson's results.

orjson reserves room for the worst case and returns all of it: 4 KB for any value, 32 KB for an object of 1.9 KB. `len`
does not show this, so whatever keeps such results would exceed its bound in bytes many times.
"""


def shrink_to_fit(encoded: bytes) -> bytes:
    """Return a copy that takes no more memory than its length."""
    return memoryview(encoded).tobytes()
