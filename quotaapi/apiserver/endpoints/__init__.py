"""The HTTP endpoints, which route a request to its handler and encode the response, like apiserver's pkg/endpoints."""
