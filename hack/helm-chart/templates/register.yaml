{{- /* The pod template of a Job that runs `quotaapi register`. Takes the root context, and the seconds to wait for a server. */}}
{{- define "quotaapi.registerPod" -}}
{{- $root := index . 0 }}
{{- $wait := index . 1 -}}
template:
  metadata:
    {{- include "quotaapi.podMetadata" (list $root $root.Values.jobs "quotaapi-register") | nindent 4 }}
  spec:
    restartPolicy: Never
    # Unlike a Job's deadline, this one doesn't run while there is no node, so a night only delays the renewal.
    activeDeadlineSeconds: {{ add $wait 600 }}
    serviceAccountName: quotaapi-register
    containers:
    - name: register
      {{- include "quotaapi.image" $root | nindent 6 }}
      args:
      - register
      - --chart
      - --namespace={{ $root.Release.Namespace }}
      - --wait={{ $wait }}
      {{- include "quotaapi.jobResources" (list $root "10m" "256Mi") | nindent 6 }}
      {{- include "quotaapi.container" (list $root $root.Values.jobs) | nindent 6 }}
    {{- include "quotaapi.pod" (list $root $root.Values.jobs) | nindent 4 }}
{{- end }}

{{- if not .Values.hub.url }}
{{- $wait := or .Values.importMode (not .Values.replicas) | ternary 0 3600 }}
{{- $template := include "quotaapi.registerPod" (list $ $wait) -}}
# Issues the certificates, and creates the APIService once a server is ready. This can't be a post-install hook,
# because `--wait` first waits for the meter, which needs the API.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job can't be changed, so each upgrade replaces it.
  name: quotaapi-register-{{ print .Release.Revision $template | sha256sum | trunc 7 }}
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-register")) | nindent 2 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: {{ add $wait 600 }}
  {{- $template | nindent 2 }}
---
# Renews the certificates a month before they expire, so that the servers need no right to write Secrets.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  schedule: "23 4 * * *"
  # A Job waits for a node for as long as it takes, so one that can never start must give way to the next.
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      # These retries span ten minutes. When a cluster is switched on, the pod may start before the network works.
      backoffLimit: 6
      {{- include "quotaapi.registerPod" (list $ 0) | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
# With resourceNames, `create` only allows server-side apply.
- apiGroups: [""]
  resources: ["secrets"]
  resourceNames: ["quotaapi-serving", "quotaapi-etcd"]
  verbs: ["get", "create", "patch"]
- apiGroups: ["apps"]
  resources: ["deployments"]
  resourceNames: ["quotaapi"]
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quotaapi-register
subjects:
- kind: ServiceAccount
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
---
# The APIService and the two Secrets name this role as their owner, and are deleted with it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:register
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: ["apiregistration.k8s.io"]
  resources: ["apiservices"]
  resourceNames: ["v1beta1.garden.sapcloud.io"]
  verbs: ["get", "create", "patch", "delete"]
- apiGroups: ["rbac.authorization.k8s.io"]
  resources: ["clusterroles"]
  resourceNames: ["quotaapi:register"]
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:register
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:register
subjects:
- kind: ServiceAccount
  name: quotaapi-register
  namespace: {{ .Release.Namespace }}
{{- end }}
