"""The `admissionregistration.k8s.io/v1` objects that operators use to configure webhooks and policies."""
