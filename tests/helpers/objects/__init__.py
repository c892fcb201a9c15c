"""Builders and examples of API objects."""
