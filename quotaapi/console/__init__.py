"""The two user interfaces: the web UI (`quotaapi ui`) and the kubectl plugin (`kubectl quota`).

Each part only imports the parts below it:

    web       the web UI
    plugin    the kubectl plugin
    readers   fetches the model, in whichever way the user's permissions allow
    exports   writes CSV and FOCUS files
    model     the values that both interfaces display; no I/O
    client    sends API requests, and explains their errors
    text      formats names, times and amounts

These terms are used throughout the package:

* An AppliedQuota is a quota as one namespace sees it, including the remaining quota.
* Nanos are billionths of a metric's unit.
"""
