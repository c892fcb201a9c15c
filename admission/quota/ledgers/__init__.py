"""The stored running sums that an admission batch reads and writes.

`base` defines a ledger, and `quota_ledgers` and `spending_ledgers` implement those for limits and budgets.
`balances` holds the ledgers of one batch, and `quota_account` checks a request against those of one quota.
`child_size` bounds the records of a child quota.
"""
