{{- if .Values.hub.url }}
# Tells `kubectl quota` and `quotaapi doctor` where this cluster's quotas are. The groups in readerGroups can read it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: quotaapi-hub
  namespace: kube-public
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
data:
  url: {{ quote .Values.hub.url }}
  cluster: {{ quote .Values.meter.cluster }}
  meterNamespace: {{ quote .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quotaapi-hub
  namespace: kube-public
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: [""]
  resources: ["configmaps"]
  resourceNames: ["quotaapi-hub"]
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quotaapi-hub
  namespace: kube-public
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quotaapi-hub
subjects: {{ include "quotaapi.readers" . }}
{{- with .Values.hub.kubeconfig }}
---
apiVersion: v1
kind: Secret
metadata:
  name: quotaapi-hub
  namespace: {{ $.Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
data:
  kubeconfig: {{ b64enc . }}
{{- end }}
{{- end }}
