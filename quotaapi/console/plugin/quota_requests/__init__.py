"""`kubectl quota request`, `requests`, `approve` and `deny`."""
