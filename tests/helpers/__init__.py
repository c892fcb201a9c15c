"""The code that tests share. CONTRIBUTING.md lists the helpers for common needs.

objects      builders and examples of API objects
fakes        stand-ins for etcd, Kubernetes, Kueue and the clock
in_process   runs parts of the real server inside the test process, without etcd
etcd         runs a real etcd, and reads and writes its records directly
server       runs the quota server and other commands as processes
clients      talks to a server, with HTTP, kubectl or the Python client
monitoring   reads metrics, and runs Prometheus
network      ports, certificates, and proxies that lose or delay traffic
meter        runs the meter, and predicts what it should charge
kubernetes   runs a real Kubernetes control plane, and acts as its users
ui           runs the web UI, and reads its pages with or without a browser

Any test can use `background`, `documented`, `facts`, `pace`, `status_errors` and `waiting`.
"""
