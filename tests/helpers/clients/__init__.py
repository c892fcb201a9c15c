"""Talks to a server, with HTTP, kubectl or the Python client."""
