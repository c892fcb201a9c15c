"""Sample stores of every released format, which the current code must be able to read."""
