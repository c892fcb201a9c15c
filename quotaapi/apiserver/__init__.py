"""The generic API server: everything between the HTTPS listener and admission or storage. Start with `composition`."""
