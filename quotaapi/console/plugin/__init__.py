"""The kubectl plugin `kubectl quota`, for team members and administrators."""
