"""The tests, in one folder for each tier. CONTRIBUTING.md explains where a new test belongs."""
