"""The API kinds that are computed for each request instead of being stored, except for the reports."""
