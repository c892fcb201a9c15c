"""The plugins that warn about a change that is probably a mistake.

quotas   enforcement, exceeded_limits, quota_removal, when_spent
prices   price_changes, unknown_types
Shoots   affected_shoots, which describes what shoot_effects and storage_classes find
         (ledger_changes and stricter_budgets help with that)

Warnings that depend only on the object itself are beside its kind, as in `apis.garden.v1beta1.quotas.quota_warnings`.
"""
