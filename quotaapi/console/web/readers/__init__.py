"""Fetches data that is shared by several views of the web UI, but isn't needed by the plugin."""
