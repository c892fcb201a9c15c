"""The report that says which API requests exceeded a limit or a budget."""
