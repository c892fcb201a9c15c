"""Authentication and authorization, either by kube-apiserver (`delegated`) or by this server (`stand_alone`)."""
