"""Clients for people: the web page (`quotaapi ui`) and the plugin (`kubectl quota`).

Both show one model, which lives here and does no I/O: `limits` (a limit or budget with its usage), `headroom` (what a
project has left), `fullness` (how full a quota is), `charged` (the objects), `bill_values` (the bill), and
`grant_effects`. Both get it from `reader`, `usage_reports`, `object_reader`, `object_groups`, `bills` and
`division` (the trees of divided quotas). `page` and `plugin` only present it, and write.
"""
