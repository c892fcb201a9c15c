"""The quota engine, which admits API requests in batches and commits objects together with their ledgers.

The terms that this package uses, such as ledger and guard, are defined in docs/reference/glossary.md.

Each part only imports the parts below it:

    evaluator           turns an API request into a change; start reading here
    batching            gathers the changes that write the same ledgers, and commits them together
    recount             recomputes every ledger from the stored objects
    applied_quotas      computes the quotas as one namespace sees them
    audit_annotations   records the outcome in the request's audit event
    write_rules         decides what each kind of change does to the ledgers, or refuses it
    charged_kind        the interface for Shoots, claims and other kinds that are charged
    ledgers             the stored running sums, and the transaction that updates them
    dependencies        what the engine needs from the server
    history             the stored records of the past: completed days, Corrections and refusals
    model               the values and their arithmetic: usage, limits, spending, grants and refusals

A request to create a Shoot or a claim passes through these modules, in this order:

    evaluator.py                    turns the request into a change
    write_rules/charge_path.py      finds the ledgers of the object's bindings and namespace
    batching/scheduler.py           queues the change, and locks those ledgers
    batching/batch.py               reads the ledgers once, applies each change, and commits
    write_rules/charged_change.py   asks the kind for the cost, checks it and charges it
    ledgers/balances.py             keeps the running sums, and turns them into one transaction

Only `evaluator` and `batching` do I/O.
"""
