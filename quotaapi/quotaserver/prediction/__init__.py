"""Predicts when Shoots will be deleted and budgets will run out, for the reports, AppliedQuotas and metrics.

A prediction assumes that nothing new starts, and that Shoots and grants end at their dates. It only exists in memory.
"""
