"""The contract that both etcd and the in-memory backend must fulfill."""
