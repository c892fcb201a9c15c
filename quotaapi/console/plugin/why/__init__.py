"""Finds out whether a file fits its quotas and explains the answer, for `kubectl quota why`.

Start with `file_review`, which describes the steps.
"""
