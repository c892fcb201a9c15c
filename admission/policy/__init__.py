"""ValidatingAdmissionPolicies, and the `matchConditions` that they share with webhooks."""
