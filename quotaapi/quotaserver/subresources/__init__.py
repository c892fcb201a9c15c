"""The handlers of the subresources `approval` and `usage`."""
