"""Sphinx's settings."""

from typing import ClassVar

from pygments.lexer import RegexLexer, bygroups, using
from pygments.lexers.shell import BashLexer
from pygments.token import Generic
from sphinx.application import Sphinx

from quotaapi import __version__

project = "quotaapi"
release = __version__
extensions = ["myst_parser", "sphinx_copybutton", "hack.site.passages"]
myst_heading_anchors = 6
# Some pages use <img> to set a height. Sphinx would not copy those pictures otherwise.
myst_enable_extensions = ["deflist", "html_image"]
# Sphinx would turn the two hyphens of a flag into a dash.
smartquotes = False

html_theme = "furo"
html_title = f"{project} {release}"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_logo = "../../quotaapi/console/web/static/icon.svg"
html_favicon = html_logo
templates_path = ["templates"]
html_copy_source = False
html_show_copyright = False
html_use_index = False

# The button copies commands without their prompts and output. A block of plain text is only output.
copybutton_exclude = ".gp, .go"
copybutton_selector = "div:not(.highlight-text) > div.highlight pre"

# A command ends at the first newline that is neither escaped nor quoted. Quotes in a comment don't count.
_COMMAND = r"""(?:\\[\s\S]|'[^']*'|"[^"]*"| #.*|.)*\n"""


class SessionLexer(RegexLexer):
    """Highlights commands and their output. Pygments' own lexer fails on a quoted argument with several lines."""

    tokens: ClassVar = {
        "root": [(rf"(\$ )({_COMMAND})", bygroups(Generic.Prompt, using(BashLexer))), (r".*\n", Generic.Output)]
    }


def setup(app: Sphinx) -> None:
    app.add_lexer("console", SessionLexer)
