"""Tests with the Gardener project's example manifests, which are not part of this repository."""
