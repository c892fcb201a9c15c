"""The quota engine: it admits writes in batches, and commits objects together with their ledgers.

The create of a Shoot or a claim passes these modules, in this order:

    evaluator.py                    turns the write into a change; start here
    write_rules/charge_path.py      finds the ledgers of its bindings and of its namespace
    scheduler.py, queues.py         gather the changes that write the same ledgers, and lock those
    batch.py                        reads the ledgers once, applies each change, and commits
    write_rules/charged_change.py   asks the kind for the cost (`charged_kind.py`), checks it and posts it
    balances.py, *ledgers.py        keep the running sums, and turn them into one transaction

Only `evaluator.py`, `scheduler.py` and `batch.py` do I/O. The other modules are about

    stored records     views.py, view_cache.py, charge_targets.py, selection.py, grants.py, usage.py
    spending over time spending.py, books.py, history.py
    what clients see   refusal.py, near_limit.py, budget_status.py, applied_quotas.py, audit_annotations.py
    the environment    dependencies.py
    resync             recount.py
"""
