"""`kubectl quota top` and `suggest`, which work from the current usage."""
