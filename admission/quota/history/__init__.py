"""The stored records of the past.

completed days   spending_history, month_records
Corrections      bookings, corrected_days
refusals         refusal_records
"""
