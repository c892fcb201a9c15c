"""The patch formats that PATCH requests can use: JSON patch, merge patch and strategic merge patch.

patches.py            parses JSON patches and merge patches
json_patch.py         applies the operations of a JSON patch
strategic_merge.py    applies a strategic merge patch
strategic_lists.py    merges and orders the lists in a strategic merge patch
"""
