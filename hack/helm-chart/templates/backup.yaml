{{- if .Values.backup.claim }}
# Saves snapshots of etcd to a volume (docs/tasks/backup.md, "Scheduled backups"). There is an alert for failed runs.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quotaapi-backup
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  {{- if .Values.importMode }}
  suspend: true
  {{- end }}
  # A Job waits for a node for as long as it takes, so one that can never start must give way to the next.
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      # These retries span ten minutes. When a cluster is switched on, the pod starts before etcd does.
      backoffLimit: 6
      template:
        metadata:
          {{- include "quotaapi.podMetadata" (list $ $.Values.jobs "quotaapi-backup") | nindent 10 }}
        spec:
          restartPolicy: Never
          # Unlike a Job's deadline, this one doesn't run while there is no node, so a night only delays the backup.
          activeDeadlineSeconds: 1800
          automountServiceAccountToken: false
          containers:
          - name: backup
            {{- include "quotaapi.image" $ | nindent 12 }}
            args:
            - backup
            - /backup
            - --keep={{ .Values.backup.keep }}
            {{- include "quotaapi.etcdArgs" . | nindent 12 }}
            {{- include "quotaapi.jobResources" (list $ "100m" "256Mi") | nindent 12 }}
            {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 12 }}
            volumeMounts:
            - name: backup
              mountPath: /backup
            {{- include "quotaapi.etcdMount" . | nindent 12 }}
          volumes:
          - name: backup
            persistentVolumeClaim:
              claimName: {{ .Values.backup.claim }}
          {{- include "quotaapi.etcdVolume" . | nindent 10 }}
          {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 10 }}
---
# Scaled up by hand, to copy snapshots out of the volume (docs/tasks/backup.md, "Scheduled backups").
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi-backup-reader
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  replicas: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-backup-reader
  template:
    metadata:
      {{- include "quotaapi.podMetadata" (list $ $.Values.jobs "quotaapi-backup-reader") | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      containers:
      - name: reader
        {{- include "quotaapi.image" $ | nindent 8 }}
        command: [sleep, infinity]
        {{- include "quotaapi.jobResources" (list $ "10m" "128Mi") | nindent 8 }}
        {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 8 }}
        volumeMounts:
        - name: backup
          mountPath: /backup
          readOnly: true
      volumes:
      - name: backup
        persistentVolumeClaim:
          claimName: {{ .Values.backup.claim }}
      {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 6 }}
{{- end }}
