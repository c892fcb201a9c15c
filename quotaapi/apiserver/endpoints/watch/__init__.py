"""Serves watches (a GET of a collection with `?watch=`), streaming one event per line while the client is connected."""
