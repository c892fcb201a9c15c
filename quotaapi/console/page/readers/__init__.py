"""Reads what several views need, and the plugin does not."""
