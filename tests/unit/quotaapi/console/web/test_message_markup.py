"""Tests how the web UI displays the commands in a condition's message."""

from quotaapi.console.web.rendering import _TEMPLATES


def test_commands_become_code_and_all_text_stays_escaped() -> None:
    page = _TEMPLATES.from_string('{% import "parts.html" as parts %}{{ parts.message(text) }}')

    shown = page.render(text="<b> `get <i>\N{RIGHT-TO-LEFT OVERRIDE}` or `<u>")

    assert shown == "&lt;b&gt; <code>get &lt;i&gt;[U+202E]</code> or `&lt;u&gt;"
