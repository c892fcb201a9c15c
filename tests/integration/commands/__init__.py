"""The subcommands of `quotaapi`, such as backup, export and verify."""
