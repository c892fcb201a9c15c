"""Computes the data that the web UI displays, and converts form fields. Nothing in this package calls the API."""
