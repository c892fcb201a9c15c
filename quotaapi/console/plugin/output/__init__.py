"""Prints tables, bars and phrases for all commands."""
