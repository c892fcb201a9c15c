"""Static types for the JSON of this API's kinds, so that mypy catches a misspelt field in a client.

The types are TypedDicts, so they cost nothing at run time and validate nothing. A client casts a response once, where
it decodes it, and then indexes the result. The server doesn't use them, because it handles objects that haven't been
validated yet.

The schema of each kind remains the source of truth and documents the fields. A test keeps these types in step with it.
A field is `Required` here if the schema requires it or gives it a default. mypy lets you index an optional field too,
so use `get` unless you know that the server sends the field in answer to your request.

For example, mypy reports the typo in `claim["sepc"]` as an error. It accepts `claim.get("sepc")`, but gives the result
the type `object`, so the error appears where that result is used.
"""
