"""The `--events` benchmark, which takes a large cluster through restarts, new prices, midnight and a morning.

* `benchmark` measures each event, and decides whether it did any harm. Start reading there.
* `everyday` causes the events, and waits for the work that they cause.
* `teams` creates and deletes pods meanwhile.
* `hub` runs quotaapi's processes, with the settings from `chart`. `deployment` stands in for Kubernetes.
* `population` fills the cluster, `clock` sets the servers' time, and `usage` samples CPU time and memory.
"""
