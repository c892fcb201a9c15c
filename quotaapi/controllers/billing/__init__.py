"""The controllers for past spending: `bookkeeping` moves it to the history, and `history_pruning` removes it."""
