"""Calls admission webhooks.

The behavior and the messages are the same as in `k8s.io/apiserver/pkg/admission/plugin/webhook`.

    plugins         the mutating and validating plugins, which determine the order of calls
    configured      tracks the configured webhooks, and decides which ones match a request
    caller          makes one call, and handles the failure policy, warnings, audit annotations and metrics
    https_client    sends the HTTPS request
    review          builds and parses AdmissionReviews, without I/O
    patching        applies patches and limits what they may change, without I/O
"""
