{{- if .Values.register }}
{{- $always := "pre-install,pre-upgrade,post-delete" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: {{ $always }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi-register
  annotations:
    helm.sh/hook: {{ $always }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cluster-admin
subjects:
- kind: ServiceAccount
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
{{- range $command, $hook := dict "register" "pre-install,pre-upgrade" "unregister" "post-delete" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: quotaapi-{{ $command }}
  namespace: {{ $.Release.Namespace }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  # Shorter than Helm's five minutes: a pod that cannot start must not use these rights later.
  activeDeadlineSeconds: 240
  template:
    metadata:
      {{- include "quotaapi.podMetadata" (list $ $.Values.jobs (print "quotaapi-" $command)) | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: quotaapi-register
      containers:
      - name: {{ $command }}
        {{- include "quotaapi.image" $ | nindent 8 }}
        args:
        - {{ $command }}
        - --namespace={{ $.Release.Namespace }}
        {{- include "quotaapi.jobResources" (list $ "10m" "256Mi") | nindent 8 }}
        {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 8 }}
      {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 6 }}
{{- end }}
{{- else if lookup "v1" "Namespace" "" "kube-system" }}
{{- range list "quotaapi-serving" (ternary "quotaapi-etcd" "" (empty .Values.etcd.servers)) | compact }}
{{- if not (lookup "v1" "Secret" $.Release.Namespace .) }}
{{- fail (printf "there is no Secret %s: run `quotaapi register --namespace=%s` first, or set register=true" . $.Release.Namespace) }}
{{- end }}
{{- end }}
{{- end }}
