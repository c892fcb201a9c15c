"""The command `quotaapi doctor`, which finds problems with an installation and says how to fix them."""
