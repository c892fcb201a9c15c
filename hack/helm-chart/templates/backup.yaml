{{- if .Values.backup.claim }}
# Saves snapshots of etcd to a volume (docs/etcd.md, "Scheduled backups"). There is an alert for failed runs.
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
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            seccompProfile:
              type: RuntimeDefault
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
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: ["ALL"]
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
{{- end }}
