# The meter's identity is installed with the server, and does nothing without the meter. It outlives the meter, so that
# the meter's last pod can see that it was uninstalled, and release its claims.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter-owner-reader
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: ["rbac.authorization.k8s.io"]
  resources: ["clusterroles"]
  resourceNames: ["quotaapi:meter-installation"]
  verbs: ["get", "list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:meter-owner-reader
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:meter-owner-reader
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
{{- if not .Values.hub.url }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:meter
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:meter
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
---
# The meter can only speak for its own cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter-identity
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meteredclusters"]
  resourceNames: [{{ quote .Values.meter.cluster }}]
  verbs: ["get", "list", "watch", "charge"]
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meteredclusters/status", "meteredclusters/heartbeat"]
  resourceNames: [{{ quote .Values.meter.cluster }}]
  verbs: ["update", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:meter-identity
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:meter-identity
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
{{- end }}
