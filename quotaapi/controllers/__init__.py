"""The server's controllers, which run only in the replica that is currently the leader."""
