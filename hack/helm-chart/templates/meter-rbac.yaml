{{- if .Values.meter.enabled }}
# Collects the rights to read what is metered. Each file in hack/meter-catalog has a ClusterRole with this label.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:metered-objects
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
aggregationRule:
  clusterRoleSelectors:
  - matchLabels:
      quota.garden.sapcloud.io/aggregate-to-meter: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:metered-objects
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:metered-objects
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
---
# The meter's webhook configuration and Secret name this role as their owner, and are deleted with it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter-installation
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: [""]
  resources: ["namespaces"]
  verbs: ["get", "list", "watch"]
# To explain why a pod is still gated, when a quota refuses the removal of its scheduling gate, and to announce evictions.
- apiGroups: [""]
  resources: ["events"]
  verbs: ["create"]
# For the path of the replicas in a resource with the subresource scale.
- apiGroups: ["apiextensions.k8s.io"]
  resources: ["customresourcedefinitions"]
  verbs: ["get", "list", "watch"]
# For the namespace of the server.
- apiGroups: ["apiregistration.k8s.io"]
  resources: ["apiservices"]
  resourceNames: ["v1beta1.garden.sapcloud.io"]
  verbs: ["list"]
# A webhook can capture Secrets and tokens, so this makes the meter as powerful as a cluster administrator.
- apiGroups: ["admissionregistration.k8s.io"]
  resources: ["validatingwebhookconfigurations"]
  resourceNames: ["quotaapi-meter"]
  verbs: ["get", "list", "watch", "create", "update", "patch", "delete"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:meter-installation
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:meter-installation
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: [""]
  resources: ["secrets"]
  resourceNames: ["quotaapi-meter"]
  verbs: ["get", "list", "watch", "create", "update", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quotaapi-meter
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
{{- end }}
