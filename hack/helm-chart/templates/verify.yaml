{{- if not (or .Values.importMode .Values.hub.url) }}
# Checks all balances at every revision (docs/tasks/verify.md). While it is suspended, you can still start Jobs from it.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quotaapi-verify
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  # The servers compact revisions that are older than five minutes.
  schedule: "*/4 * * * *"
  suspend: {{ not .Values.verify }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      # A Job that gets no node fails, and the next one takes its place at once. So one is always waiting for the morning.
      activeDeadlineSeconds: 600
      # The alert ends together with the failed job.
      ttlSecondsAfterFinished: 3600
      backoffLimit: 2
      podFailurePolicy:
        rules:
        # Wrong balances. The next run starts after them, so a repetition would hide them.
        - action: FailJob
          onExitCodes:
            operator: In
            values: [1]
      template:
        metadata:
          {{- include "quotaapi.podMetadata" (list $ $.Values.jobs "quotaapi-verify") | nindent 10 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          containers:
          - name: verify
            {{- include "quotaapi.image" $ | nindent 12 }}
            args:
            - verify
            - --continue
            {{- include "quotaapi.etcdArgs" . | nindent 12 }}
            # It needs less memory for each object than a server does.
            {{- include "quotaapi.jobResources" (list $ "100m" (dig "limits" "memory" "" .Values.resources)) | nindent 12 }}
            {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 12 }}
            {{- with include "quotaapi.etcdMount" . }}
            volumeMounts:
            {{- . | nindent 12 }}
            {{- end }}
          {{- with include "quotaapi.etcdVolume" . }}
          volumes:
          {{- . | nindent 10 }}
          {{- end }}
          {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 10 }}
{{- end }}
