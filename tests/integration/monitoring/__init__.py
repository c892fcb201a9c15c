"""The shipped alerts, dashboards and notifications, with a real Prometheus."""
