"""Text for people: `names` of objects and metrics, and the `display` of times and amounts."""
