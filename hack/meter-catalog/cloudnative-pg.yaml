# Meters CloudNativePG clusters. See docs/reference/built-in-meters.md.
#
# The metrics have their own names, so that nothing is counted twice if you also meter pods and PersistentVolumeClaims.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: clusters.postgresql.cnpg.io
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  variables:
  - name: instances
    expression: object.spec.?instances.orValue(1)
  - name: resources
    expression: object.spec.?resources.orValue({})
  charges:
  - times: variables.instances
    metrics: >-
      {
        'postgresql.cnpg.io/instances': 1,
        'postgresql.cnpg.io/cpu': variables.resources.?requests.?cpu.or(variables.resources.?limits.?cpu),
        'postgresql.cnpg.io/memory': variables.resources.?requests.?memory.or(variables.resources.?limits.?memory)
      }
  - forEach: >-
      [object.spec.storage, ?object.spec.?walStorage] + object.spec.?tablespaces.orValue([]).map(t, t.storage)
    times: variables.instances
    metrics: >-
      {
        'postgresql.cnpg.io/storage': item.?size.or(item.?pvcTemplate.?resources.?requests.?storage)
          .orValue(fail('storage, walStorage and each tablespace need a size'))
      }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:cloudnative-pg
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [postgresql.cnpg.io]
  resources: [clusters]
  verbs: [get, list, watch]
