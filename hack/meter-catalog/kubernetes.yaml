# Meters pods, PersistentVolumeClaims, Services and ResourceClaims. See docs/reference/built-in-meters.md.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: pods
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: persistentvolumeclaims
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: services
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
---
# A cluster that doesn't have ResourceClaims skips this Meter.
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
  name: quotaapi:meter:kubernetes
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims, services]
  verbs: [get, list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims, deviceclasses]
  verbs: [get, list, watch]
# Needed for the storage class of a claim's volume.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, list, watch]
# Needed to tell whether a deleted pod's node is lost, and for prices with nodeLabels.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
