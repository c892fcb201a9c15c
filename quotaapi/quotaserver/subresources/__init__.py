"""The handler of the subresource `approval`. A quota's reports are served by `quotaapi.quotaserver.reports`."""
