"""Runs the meter, and predicts what it should charge."""
