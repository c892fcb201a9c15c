"""The handlers for the API verbs. Each one decodes the request, calls the registry, and encodes the response."""
