# Meters the devices that ResourceClaims request, such as GPUs, in the same way as a ResourceQuota.
# Requires Kubernetes 1.34. See docs/reference/built-in-meters.md.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: resourceclaims.resource.k8s.io
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:dra
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get, list, watch]
