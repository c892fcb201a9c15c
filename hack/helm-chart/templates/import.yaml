{{- if .Values.importMode }}
# The pod in which you run `quotaapi import` (docs/tasks/backup.md).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi-import
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-import
  template:
    metadata:
      {{- include "quotaapi.podMetadata" (list $ $.Values.jobs "quotaapi-import") | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      containers:
      - name: import
        {{- include "quotaapi.image" $ | nindent 8 }}
        command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
        {{- include "quotaapi.etcdEnv" . | nindent 8 }}
        {{- include "quotaapi.jobResources" (list $ "100m" (dig "limits" "memory" "" .Values.resources)) | nindent 8 }}
        {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 8 }}
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- include "quotaapi.etcdMount" . | nindent 8 }}
      volumes:
      # The import reads its input twice, so it keeps a copy here. This also keeps a cluster autoscaler from interrupting it.
      - name: tmp
        emptyDir: {}
      {{- include "quotaapi.etcdVolume" . | nindent 6 }}
      {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 6 }}
{{- end }}
