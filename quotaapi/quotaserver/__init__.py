"""The server of garden.sapcloud.io: what it hands to the generic server in `quotaapi.apiserver`."""
