"""QuotaClaims that programs create through the API."""
