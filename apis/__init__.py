"""API kinds, schemas, quantities, patches and errors. This package contains only data and pure functions.

Nothing here does I/O, uses asyncio, or imports any of quotaapi's other packages.
"""
