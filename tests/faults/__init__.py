"""What the server and its clients do when something goes wrong, in one folder for each kind of fault."""
