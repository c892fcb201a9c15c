"""Computes what a shoot is charged, from objects and price lists."""
