"""The HTTP layer on a real TLS socket."""
