"""Tests of the image and the Helm chart on a real node."""
