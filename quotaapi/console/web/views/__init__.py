"""The views of the web UI, with one function for each route.

A form is posted to the view that displays it, which then redirects.
"""
