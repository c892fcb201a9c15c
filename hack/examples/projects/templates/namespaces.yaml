{{- include "projects.check" . }}
{{- range .Values.projects }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .namespace | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: members
  namespace: {{ .namespace | quote }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: Group
  name: {{ .group | quote }}
{{- end }}
