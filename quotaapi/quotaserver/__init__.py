"""The parts of the API server that are specific to the group garden.sapcloud.io.

They plug into the generic server in `quotaapi.apiserver`.
"""
