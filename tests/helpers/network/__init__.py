"""Ports, certificates, and proxies that lose or delay traffic."""
