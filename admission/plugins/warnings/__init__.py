"""The plugins that warn about a change that is probably a mistake.

quotas   enforcement, exceeded_limits, quota_removal, when_spent
prices   price_changes, unknown_types
"""
