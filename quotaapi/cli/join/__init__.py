"""The command `quotaapi join`, which gives a member cluster its identity on the hub."""
