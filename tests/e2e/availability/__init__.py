"""Namespaces that fail open, webhooks that others rewrite, and connections that fall silent."""
