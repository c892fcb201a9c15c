"""The commands `quotaapi export` and `quotaapi import`, which move all data from one store to another."""
