"""CSS selectors for the kinds of message that the web UI shows. Use them with `shows` of `Reader` or `Browser`."""

SUCCESS = ".callout.ok"
WARNING = ".callout.near"
ERROR = ".callout.over"
EFFECT = "form .callout li"
"""One of the effects or warnings that a form asks the user to confirm."""
EMPTY = "p.empty"
"""The text that replaces an empty table or list."""
