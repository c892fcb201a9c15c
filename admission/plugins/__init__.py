"""The admission plugins. Each implements one rule, and reads stored objects through the interfaces in `lookups.py`."""
