"""Runs the web UI, and reads its pages with or without a browser."""
