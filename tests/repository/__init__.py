"""Checks of the documentation, the Helm chart, the packaging, the release scripts and the layout of the tests."""
