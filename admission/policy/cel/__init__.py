"""An implementation of the Common Expression Language (CEL) with Kubernetes' function libraries.

This package knows nothing about API requests and does no I/O. It consists of:

    syntax      parses text into a syntax tree
    compiler    compiles the tree into closures; `macros` handles the calls that bind variables
    library     defines the functions and operators, each with its cost
    evaluation  keeps the state of an evaluation and enforces its cost limit
    datatypes   represents CEL values in Python

Expressions run on objects that clients control. To limit the work that a client can cause, every step is
charged a cost before it runs. The cost is proportional to the step's worst-case time and memory. JSON values
are used without conversion, so an expression pays only for the fields that it reads.

Names and argument counts are checked at compile time, and types are checked at run time. Decision 42 explains
why we don't use an existing library.
"""
