"""Runs a real Kubernetes control plane, and acts as its users."""
