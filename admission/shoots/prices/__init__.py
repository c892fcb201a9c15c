"""Computes the amounts that a shoot is charged, from its spec and its CloudProfile's price lists."""
