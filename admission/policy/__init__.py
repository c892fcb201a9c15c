"""Implements ValidatingAdmissionPolicies, and the `matchConditions` that both policies and webhooks use."""
