"""What several kinds share.

metrics   metric_names, amounts, amount_validation
schemas   fields, label_selector, price_confirmation
"""
