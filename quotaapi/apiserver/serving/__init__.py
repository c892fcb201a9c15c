"""The TLS settings of the server's port. `quotaapi.https.listener` has its socket and connections."""
