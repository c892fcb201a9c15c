"""The Helm chart's objects, permissions and upgrades. No pod runs."""
