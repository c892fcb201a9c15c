"""kubectl and the official Python client against a complete server."""
