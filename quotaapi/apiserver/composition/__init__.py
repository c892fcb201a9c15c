"""Assembles the API server. `server` connects the components, and `lifecycle` starts and stops them."""
