"""Quotas, quota requests and the bill, as administrators use them."""
