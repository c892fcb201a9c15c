"""An implementation of the Common Expression Language (CEL) with Kubernetes' function libraries.

This package knows nothing about API requests and does no I/O. It consists of:

    syntax      parses text into a syntax tree
    compiler    compiles the tree into closures; `macros` handles the calls that bind variables
    library     defines the functions and operators, each with its cost
    evaluation  keeps the state of an evaluation and enforces its cost limit

Expressions run on objects that clients control. For that reason, every step is charged a cost before it runs,
in proportion to its worst-case time and memory. JSON values are used without conversion, so the parts of an
object that an expression doesn't read cost nothing.

Names and argument counts are checked at compile time, and types are checked at run time. Decision 42 explains
why we don't use an existing library.
"""
