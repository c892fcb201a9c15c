{{- if and .Values.networkPolicy (not .Values.hostNetwork) (not .Values.hub.url) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quotaapi
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quotaapi
  policyTypes: ["Ingress", "Egress"]
  ingress:
  {{- include "quotaapi.clientIngress" (list $ .Values.securePort) | nindent 2 }}
  egress:
  {{- if .Values.etcd.servers }}
  - ports:
    {{- $ports := list }}
    {{- range .Values.etcd.servers }}
    {{- $ports = append $ports (regexFind "[0-9]+$" .) }}
    {{- end }}
    {{- range uniq $ports }}
    - port: {{ . }}
      protocol: TCP
    {{- end }}
  {{- else }}
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: quotaapi-etcd
    ports:
    - port: 2379
      protocol: TCP
  {{- end }}
  {{- include "quotaapi.clusterEgress" . | nindent 2 }}
  {{- with .Values.webhookPorts }}
  # Admission webhooks. These are ports of their pods, not of their services.
  - ports:
    {{- range . }}
    - port: {{ . }}
      protocol: TCP
    {{- end }}
  {{- end }}
{{- end }}
