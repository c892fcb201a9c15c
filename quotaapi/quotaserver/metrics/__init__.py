"""The Prometheus metrics about quotas and Shoots that are computed for each scrape."""
