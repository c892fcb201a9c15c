"""Tenants cannot overload the server, and ordinary clients do not notice its limits."""
