"""A hub and its member clusters."""
