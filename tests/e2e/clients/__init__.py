"""Helm, Flux, Terraform, the kubectl plugin, the web UI and `quotaapi observe`."""
