"""A Kubernetes API client, with informers, an event recorder, and a cache for token and access reviews."""
