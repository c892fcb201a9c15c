{{- range $name, $prices := .Values.meter.prices }}
{{- if and $prices (not (has $name $.Values.meter.builtIn)) }}
{{- fail (printf "meter.prices.%s has no effect unless meter.builtIn includes %s" $name $name) }}
{{- end }}
{{- end }}
{{- if and .Values.meter.enabled .Values.meter.builtIn }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:built-in
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
{{- with without .Values.meter.builtIn "resourceclaims.resource.k8s.io" }}
- apiGroups: [""]
  resources: {{ toJson . }}
  verbs: ["get", "list", "watch"]
{{- end }}
{{- if has "resourceclaims.resource.k8s.io" .Values.meter.builtIn }}
- apiGroups: ["resource.k8s.io"]
  resources: ["resourceclaims", "deviceclasses"]
  verbs: ["get", "list", "watch"]
{{- end }}
# Needed to tell whether a deleted pod's node is lost, and for prices with nodeLabels.
- apiGroups: [""]
  resources: ["nodes"]
  verbs: ["get", "list", "watch"]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-install-meters
  namespace: {{ .Release.Namespace }}
  annotations:
    # Argo CD ignores hooks when it looks for changes, so it wouldn't sync if only the Job's arguments changed.
    checksum/settings: {{ pick .Values.meter "action" "failurePolicy" "prices" "confirmPrices" | toJson | sha256sum | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:install-meters
rules:
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meters"]
  verbs: ["create"]
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meters"]
  resourceNames: {{ toJson .Values.meter.builtIn }}
  verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:install-meters
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:install-meters
subjects:
- kind: ServiceAccount
  name: quotaapi-install-meters
  namespace: {{ .Release.Namespace }}
{{- if and .Values.replicas (not .Values.importMode) }}
---
# Meters can only be created once the servers are running, so a Job waits for them.
apiVersion: batch/v1
kind: Job
metadata:
  name: quotaapi-install-meters
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 1800
  # Helm keeps a failed Job, even after uninstalling.
  ttlSecondsAfterFinished: 3600
  podFailurePolicy:
    rules:
    # The server rejected the values, so trying again wouldn't help.
    - action: FailJob
      onExitCodes:
        operator: In
        values: [1]
  template:
    metadata:
      {{- include "quotaapi.podMetadata" (list $ $.Values.jobs "quotaapi-install-meters") | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: quotaapi-install-meters
      containers:
      - name: install-meters
        {{- include "quotaapi.image" $ | nindent 8 }}
        args:
        - install-meters
        - --action={{ .Values.meter.action }}
        - --failure-policy={{ .Values.meter.failurePolicy }}
        - {{ print "--prices=" (toJson .Values.meter.prices) | quote }}
        - {{ print "--confirm-prices=" .Values.meter.confirmPrices | quote }}
        {{- toYaml .Values.meter.builtIn | nindent 8 }}
        {{- include "quotaapi.jobResources" (list $ "10m" "256Mi") | nindent 8 }}
        {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 8 }}
      {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 6 }}
{{- end }}
{{- end }}
