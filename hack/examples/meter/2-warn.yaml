# Counts the pods of labelled namespaces, and warns about pods that exceed a quota.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata: {name: pods}
spec:
  version: v1
  action: Warn
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:pods
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
