"""`kubectl quota report` and `correct`, which show and change the bill."""
