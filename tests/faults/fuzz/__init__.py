"""Sends invalid requests to a whole server: each must get a proper response and change nothing."""
