"""The kinds of change that an admission batch evaluates. `change.py` defines their common interface.

There is one `*_change.py` module for each kind of record that is written. The other modules contain rules
that those changes apply.
"""
