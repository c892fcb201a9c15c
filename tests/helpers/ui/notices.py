"""CSS selectors for the kinds of message that the web UI shows. Use them with `shows` of `Reader` or `Browser`."""

SUCCESS = ".notice.ok"
WARNING = ".notice.near"
ERROR = ".notice.over"
EFFECT = "form .notice li"
"""One of the effects or warnings that a form asks the user to confirm."""
EMPTY = "p.empty"
"""The text that replaces an empty table or list."""
