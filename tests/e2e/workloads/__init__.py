"""What budgets and the deletion policy do to services, Kueue's jobs and pipelines."""
