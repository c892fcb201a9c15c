"""Invariants that must hold for generated inputs and histories, and the formal models."""
