"""The generic parts of a whole server, such as field ownership, watches and certificates."""
