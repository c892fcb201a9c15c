{{- define "quotaapi.checkHook" -}}
helm.sh/hook: pre-install,pre-upgrade
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- if and .Values.meter.builtIn (not .Values.hub.url) }}
# Checks the prices before Helm changes anything. The chart's other accounts may not exist yet, so it has its own.
apiVersion: batch/v1
kind: Job
metadata:
  name: quotaapi-check-meters
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-check-meters")) | nindent 2 }}
  annotations:
    {{- include "quotaapi.checkHook" . | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # Shorter than Helm's five minutes, so that Helm names this Job if its image is missing.
  activeDeadlineSeconds: 240
  {{- include "quotaapi.metersJob" (list $ "quotaapi-check-meters" "--check") | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-check-meters
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    {{- include "quotaapi.checkHook" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:check-meters
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    {{- include "quotaapi.checkHook" . | nindent 4 }}
rules:
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meters"]
  resourceNames: {{ toJson .Values.meter.builtIn }}
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:check-meters
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    {{- include "quotaapi.checkHook" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:check-meters
subjects:
- kind: ServiceAccount
  name: quotaapi-check-meters
  namespace: {{ .Release.Namespace }}
{{- end }}
