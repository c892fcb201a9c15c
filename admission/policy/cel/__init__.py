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

Names and argument counts are checked at compile time, and types are checked at run time. There is no type checker,
because in a cluster, kube-apiserver has checked each policy's expressions before this server sees them.

**The cost also decides where an expression runs.** It starts on the event loop with a small limit, which is enough
for most. If that runs out, it starts again in a thread with the full limit. Expressions have no side effects, so this
only wastes the short first attempt. The size of the object would be a poor guide, since an expression may read one
field of a large object, or compare all pairs in a small one. A thread can't be interrupted, so an expression whose
request has ended runs on, at most to its limit.

**Lark parses and RE2 matches, but the evaluator is ours.** The time and memory of an evaluation must be bounded, and
a usual one must cost far less than its request. No library for Python offers that:

* cel-expr-python 0.1.4 (C++) limits iterations, but not work. It lacks comprehensions with two variables, which
  Python code can't add.
* common-expression-language 0.10 (Rust) has no cost limit.
* cel-python 0.5 takes milliseconds for a short comprehension. It and the Rust library both lack optional values and
  comprehensions with two variables.

A child process with a CPU timer could stop a native library. But every request would send its objects there, and the
answer would depend on the machine's load. With any library, Kubernetes' own functions would be ours to write.

The price is code to maintain, and for some work a lower limit than kube-apiserver's, since Python does less in the
same time. `tests/helpers/objects/cel_examples.txt` runs against both this evaluator and kube-apiserver. If a library
gains a cost limit, it can replace this package.
"""
