"""The plugins for Meters, clusters and claims."""
