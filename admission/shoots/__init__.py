"""The admission rules that apply only to Shoots.

They cover prices, limit ranges, lifetimes, and the maximum size of a worker group.

A shoot's machines are organized in *worker groups*, which are also called *worker pools*. Its *profile* is the
CloudProfile that lists the available machine types and their prices.
"""
