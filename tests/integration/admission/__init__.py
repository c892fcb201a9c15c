"""Admission webhooks, policies and plugins in a whole server."""
