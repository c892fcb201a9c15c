"""Clients that send malicious requests, or that never read their responses."""
