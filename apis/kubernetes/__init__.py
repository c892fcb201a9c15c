"""What we know about the objects of Kubernetes and its add-ons. The server, the meter and the clients share it.

namespaces.py    the names that every cluster has
pods.py          a pod's phase, gates, node and containers
nodes.py         a node's health, and which pods may run on it
workloads.py     the workload that an object belongs to
distributions.py how to recognize GKE
kueue.py         Kueue's labels and Workloads

`apis.meta.unstructured` reads what all kinds have, such as owners and conditions.
`admission.meter_pricing` calculates the resources that an object uses.
"""
