"""Stand-ins for etcd, Kubernetes, Kueue and the clock."""
