apiVersion: v2
name: quotaapi
description: Quotas and budgets for Kubernetes that span namespaces and clusters
type: application
version: 0.1.0
appVersion: 0.1.0
# FlowSchema v1, and podFailurePolicy of Jobs
kubeVersion: ">= 1.31.0-0"
