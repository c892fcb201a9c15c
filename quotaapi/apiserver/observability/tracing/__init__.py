"""Sends request traces to an OpenTelemetry collector. The `spans` module requires the `tracing` extra."""
