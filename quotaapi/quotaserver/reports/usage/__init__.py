"""Computes UsageReports, which say what is in use now. Start reading in `report.py`."""
