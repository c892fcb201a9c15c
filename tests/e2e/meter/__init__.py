"""The meter: what it counts, reserves and releases, and how it is installed and restarted."""
