"""Divides a server among its tenants. `limits` has the numbers, and `filters.request_limits` applies them."""
