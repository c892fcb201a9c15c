"""The command `quotaapi observe`: a temporary server that counts what a cluster uses, and the web page for it."""
