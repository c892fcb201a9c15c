"""The three reports, `usagereport`, `bill` and `refusal`, which share `parameters` and `groupings`.

A `correction` adjusts the bill.
"""
