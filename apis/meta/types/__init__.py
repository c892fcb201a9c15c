"""Parses, validates and formats common API values: quantities, times, names, and label and field selectors."""
