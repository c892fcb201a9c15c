"""Tests of `quotaapi ui` in front of a real server.

Chromium is used only for scripts, styles and the keyboard. Other tests use the much faster `reader.Reader`.
"""
