"""Computes the three reports: what is in use now, what was spent, and what was refused.

Each report has its own package, and none imports another. `serving.py` serves a report in all three scopes, and
`scope.py` says what each scope may reveal.
"""
