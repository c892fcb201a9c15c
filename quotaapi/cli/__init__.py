"""The command-line interfaces of `quotaapi` and `kubectl quota`, with one module or package for each command."""
