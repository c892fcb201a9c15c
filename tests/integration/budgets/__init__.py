"""Budgets, spending and corrections over time."""
