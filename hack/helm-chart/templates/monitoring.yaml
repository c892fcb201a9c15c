{{- if .Values.monitoring.enabled }}
# Lets Prometheus scrape /metrics, with a right of its own and a token for it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-metrics
  namespace: {{ .Release.Namespace }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: quotaapi-metrics
  namespace: {{ .Release.Namespace }}
  annotations:
    kubernetes.io/service-account.name: quotaapi-metrics
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:metrics
rules:
- nonResourceURLs: ["/metrics"]
  verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:metrics
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:metrics
subjects:
- kind: ServiceAccount
  name: quotaapi-metrics
  namespace: {{ .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: quotaapi
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: quotaapi
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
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
---
# Finds nothing unless the meter is installed.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: quotaapi-meter
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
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
{{- if not .Values.etcd.servers }}
---
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-etcd-metrics
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: quotaapi-etcd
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
  labels:
    app.kubernetes.io/name: quotaapi-etcd
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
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
  labels:
    app.kubernetes.io/name: quotaapi
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "monitoring/alerts.yaml" | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quotaapi-dashboards
  namespace: {{ .Release.Namespace }}
  labels:
    grafana_dashboard: "1"
data:
  {{- (.Files.Glob "monitoring/*-dashboard.json").AsConfig | nindent 2 }}
{{- end }}
