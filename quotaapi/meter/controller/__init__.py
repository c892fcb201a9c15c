"""Brings claims into line with the objects that exist.

`claim_sync` does this at each `tick`. `claim_moves` handles a namespace whose label `charge-to` has changed.
"""
