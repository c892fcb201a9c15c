"""`kubectl quota show`, which prints the remaining quota, a list of quotas, or one quota in full."""
