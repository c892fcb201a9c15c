# Counts the pods and volume claims of a whole cluster, for `quotaapi meter --observe`. Nothing is refused.
apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata:
  name: cluster
  namespace: platform
spec:
  scope: shared
  namespaceSelector:
    # kube-system is never metered, so a quota that selects it could not be enforced later.
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
  metrics:
    pods: "500"
    requests.cpu: "100"
    requests.memory: 400Gi
    requests.storage: 2Ti
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: pods
spec:
  version: v1
  action: Observe
  namespaceSelector: {}
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: persistentvolumeclaims
spec:
  version: v1
  action: Observe
  namespaceSelector: {}
