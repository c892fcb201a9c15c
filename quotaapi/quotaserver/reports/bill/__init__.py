"""Computes Bills, which say what was spent. Start reading in `report.py`."""
