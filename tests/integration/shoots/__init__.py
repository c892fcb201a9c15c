"""The costs, lifetimes and limit ranges of Shoots."""
