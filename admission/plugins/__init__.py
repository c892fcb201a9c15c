"""The admission plugins, which each implement one rule. `lookups.py` declares the interfaces that they read
data through.
"""
