{{- if .Values.monitoring.enabled }}
{{- if not .Values.hub.url }}
# Lets Prometheus scrape /metrics, with a right of its own and a token for it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-metrics
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: quotaapi-metrics
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    kubernetes.io/service-account.name: quotaapi-metrics
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:metrics
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- nonResourceURLs: ["/metrics"]
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:metrics
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:metrics
subjects:
- kind: ServiceAccount
  name: quotaapi-metrics
  namespace: {{ .Release.Namespace }}
{{- end }}
{{- if .Values.monitoring.prometheusOperator }}
{{- if not .Values.hub.url }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: quotaapi
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi") .Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi
  endpoints:
  - port: https
    scheme: https
    interval: 30s
    tlsConfig:
      serverName: quotaapi.{{ .Release.Namespace }}.svc
      ca:
        secret:
          name: quotaapi-serving
          key: ca.crt
    authorization:
      credentials:
        name: quotaapi-metrics
        key: token
{{- end }}
---
# Finds nothing unless the meter is installed.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-meter") .Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-meter
  endpoints:
  - port: https
    scheme: https
    interval: 30s
    tlsConfig:
      # No credentials are sent, and a replica that cannot read its Secret has to be scraped, too.
      insecureSkipVerify: true
{{- if not (or .Values.etcd.servers .Values.hub.url) }}
---
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-etcd-metrics
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-etcd")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quotaapi-etcd
  ports:
  - name: metrics
    port: 2381
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-etcd") .Values.monitoring.labels) | nindent 2 }}
spec:
  # The alerts select job="quotaapi-etcd".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-etcd
  endpoints:
  - port: metrics
    interval: 30s
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: quotaapi
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi") .Values.monitoring.labels) | nindent 2 }}
spec:
  {{- if .Values.hub.url }}
  {{- /* The other groups would report that the servers are missing. */}}
  groups:
  {{- range (.Files.Get "monitoring/alerts.yaml" | fromYaml).groups }}
  {{- if eq .name "quotaapi-meter" }}
  {{- list . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- else }}
  {{- .Files.Get "monitoring/alerts.yaml" | nindent 2 }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quotaapi-dashboards
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "grafana_dashboard" "1")) | nindent 2 }}
data:
  {{- $dashboards := empty .Values.hub.url | ternary "*" "operator" }}
  {{- (.Files.Glob (printf "monitoring/%s-dashboard.json" $dashboards)).AsConfig | nindent 2 }}
{{- end }}
