"""Rollouts, rollbacks, and records that another release has written."""
