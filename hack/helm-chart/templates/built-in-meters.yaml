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
  {{- include "quotaapi.labels" (list $ (dict "quota.garden.sapcloud.io/aggregate-to-meter" "true")) | nindent 2 }}
rules:
{{- with without .Values.meter.builtIn "resourceclaims.resource.k8s.io" }}
- apiGroups: [""]
  resources: {{ toJson . }}
  verbs: ["get", "list", "watch"]
{{- end }}
{{- if has "persistentvolumeclaims" .Values.meter.builtIn }}
# Needed for the storage class of a claim's volume, and to tell whether a pod still uses an ephemeral volume.
- apiGroups: [""]
  resources: ["persistentvolumes", "pods"]
  verbs: ["get", "list", "watch"]
{{- end }}
{{- if has "resourceclaims.resource.k8s.io" .Values.meter.builtIn }}
- apiGroups: ["resource.k8s.io"]
  resources: ["resourceclaims"]
  verbs: ["get", "list", "watch"]
{{- end }}
# Without a Meter for ResourceClaims, this is needed to tell whether one is missing.
- apiGroups: ["resource.k8s.io"]
  resources: ["deviceclasses"]
  verbs: ["get", "list", "watch"]
# Needed to tell whether a deleted pod's node is lost, and for prices with nodeLabels.
- apiGroups: [""]
  resources: ["nodes"]
  verbs: ["get", "list", "watch"]
{{- end }}
{{- /* A hub without a meter of its own still needs the Meters for its members. */}}
{{- if and (or .Values.meter.enabled .Values.meter.builtIn) (not .Values.hub.url) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-install-meters
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    # Argo CD ignores hooks when it looks for changes, so it wouldn't sync if only the Job's arguments changed.
    checksum/settings: {{ pick .Values.meter "action" "failurePolicy" "prices" "confirmPrices" | toJson | sha256sum | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:install-meters
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meteredclusters"]
  resourceNames: [{{ quote .Values.meter.cluster }}]
  verbs: ["create", "patch"]
{{- with .Values.meter.builtIn }}
- apiGroups: ["garden.sapcloud.io"]
  resources: ["meters"]
  resourceNames: {{ toJson . }}
  verbs: ["get", "create", "patch"]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:install-meters
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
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
# Meters and the MeteredCluster can only be created once the servers are running, so a Job waits for them.
apiVersion: batch/v1
kind: Job
metadata:
  name: quotaapi-install-meters
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-install-meters")) | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  activeDeadlineSeconds: 1800
  {{- $cluster := .Values.meter.enabled | ternary .Values.meter.cluster "" }}
  {{- include "quotaapi.metersJob" (list $ "quotaapi-install-meters" (print "--metered-cluster=" $cluster)) | nindent 2 }}
{{- end }}
{{- end }}
