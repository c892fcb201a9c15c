"""The admission rules that apply only to Shoots: prices, limit ranges, lifetimes, and the maximum size of a
worker group.
"""
