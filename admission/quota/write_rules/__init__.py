"""The writes that a batch evaluates. `change.py` has their contract.

There is one `*_change.py` for each thing that is written; the other modules are rules that they apply.
"""
