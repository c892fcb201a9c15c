"""Provides the data that admission needs: webhook configurations, policies, params, namespaces and stored objects."""
