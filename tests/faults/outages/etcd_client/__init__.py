"""The storage layer during outages, without a server, and with every installed etcd binary."""
