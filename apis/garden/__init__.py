"""The API group that this server serves. Its name is defined in `apis.group`."""
