{{- if .Values.backup.claim }}
# Saves snapshots of etcd to a volume (docs/operations.md, "Scheduled backups"). There is an alert for failed runs.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quotaapi-backup
  namespace: {{ .Release.Namespace }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      activeDeadlineSeconds: 1800
      backoffLimit: 2
      template:
        metadata:
          labels:
            # Not quotaapi, since the Service would select it.
            app.kubernetes.io/name: quotaapi-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          containers:
          - name: backup
            image: {{ include "quotaapi.image" . }}
            args:
            - backup
            - /backup
            - --keep={{ .Values.backup.keep }}
            - --etcd-servers={{ include "quotaapi.etcdServers" . }}
            {{- include "quotaapi.etcdTlsArgs" . | nindent 12 }}
            resources:
              requests:
                cpu: 100m
                memory: 128Mi
              limits:
                memory: 256Mi
            {{- include "quotaapi.container" . | nindent 12 }}
            volumeMounts:
            - name: backup
              mountPath: /backup
            {{- include "quotaapi.etcdMount" . | nindent 12 }}
          volumes:
          - name: backup
            persistentVolumeClaim:
              claimName: {{ .Values.backup.claim }}
          {{- include "quotaapi.etcdVolume" . | nindent 10 }}
          {{- include "quotaapi.pod" . | nindent 10 }}
---
# Scaled up by hand, to copy snapshots out of the volume (docs/operations.md, "Scheduled backups").
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi-backup-reader
  namespace: {{ .Release.Namespace }}
spec:
  replicas: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-backup-reader
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quotaapi-backup-reader
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      containers:
      - name: reader
        image: {{ include "quotaapi.image" . }}
        command: [sleep, infinity]
        resources:
          requests:
            cpu: 10m
            memory: 16Mi
          limits:
            memory: 128Mi
        {{- include "quotaapi.container" . | nindent 8 }}
        volumeMounts:
        - name: backup
          mountPath: /backup
          readOnly: true
      volumes:
      - name: backup
        persistentVolumeClaim:
          claimName: {{ .Values.backup.claim }}
      {{- include "quotaapi.pod" . | nindent 6 }}
{{- end }}
