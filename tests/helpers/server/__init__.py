"""Runs the quota server and other commands as processes."""
