"""Mutation testing: makes small changes to a copy of the code, and checks that the tests notice them."""
