"""The server's configuration: its options, and the configuration files that they refer to."""
