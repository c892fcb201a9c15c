"""What the meter does to pods and to Kueue's Workloads when a budget is spent."""
