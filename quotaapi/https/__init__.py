"""The HTTPS listener and certificate handling that the API server and the meter share."""
