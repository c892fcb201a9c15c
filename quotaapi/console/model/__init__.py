"""The values that both user interfaces display. Nothing here does I/O.

quotas    limits, headroom, fullness, grant_effects, suggestions
objects   charged, lifetime_extension, estimates, review
reports   usage_values, bill_values, report_values, line_items, gaps, periods
"""
