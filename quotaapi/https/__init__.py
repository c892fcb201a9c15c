"""The HTTPS port and its certificates, for the server and the meter."""
