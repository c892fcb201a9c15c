{{- define "quotaapi.image" -}}
{{- if regexMatch ":[^/]*$" .Values.image.repository }}
{{- fail "image.repository must not have a tag: use image.tag instead" }}
{{- end -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "quotaapi.etcdServers" -}}
{{- $urls := .Values.etcd.servers }}
{{- range until (int .Values.etcd.members) }}
{{- $urls = append $urls (printf "https://quotaapi-etcd-%d.%s.svc:2379" . $.Release.Namespace) }}
{{- end }}
{{- join "," $urls }}
{{- end }}

{{- define "quotaapi.etcdSecret" -}}
{{ if .Values.etcd.members }}quotaapi-etcd{{ else }}{{ .Values.etcd.tlsSecret }}{{ end }}
{{- end }}

{{- define "quotaapi.etcdArgs" -}}
- --etcd-servers={{ include "quotaapi.etcdServers" . }}
{{- with .Values.etcd.prefix }}
- --etcd-prefix={{ . }}
{{- end }}
{{ include "quotaapi.etcdTlsArgs" . }}
{{- end }}

{{- define "quotaapi.etcdTlsArgs" -}}
{{- if include "quotaapi.etcdSecret" . -}}
- --etcd-cafile=/etcd-tls/ca.crt
- --etcd-certfile=/etcd-tls/tls.crt
- --etcd-keyfile=/etcd-tls/tls.key
{{- end }}
{{- end }}

{{- define "quotaapi.etcdMount" -}}
{{- if include "quotaapi.etcdSecret" . -}}
- name: etcd-tls
  mountPath: /etcd-tls
  readOnly: true
{{- end }}
{{- end }}

{{- define "quotaapi.etcdVolume" -}}
{{- with include "quotaapi.etcdSecret" . -}}
- name: etcd-tls
  secret:
    secretName: {{ . }}
    defaultMode: 0440
    # Not the CA's key.
    items:
    {{- range list "ca.crt" "tls.crt" "tls.key" }}
    - key: {{ . }}
      path: {{ . }}
    {{- end }}
{{- end }}
{{- end }}

{{- /* The fields of every pod. With those of every container, they meet the Pod Security Standard `restricted`. */}}
{{- define "quotaapi.pod" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise every start would make etcd's files and the backups accessible to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.pod }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "quotaapi.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: ["ALL"]
{{- end }}

{{- /* The PodDisruptionBudget of the pods with the given name. */}}
{{- define "quotaapi.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  namespace: {{ .namespace }}
spec:
  maxUnavailable: 1
  # A pod that is not ready serves nobody, and must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .name }}
{{- end }}

{{- define "quotaapi.dnsEgress" -}}
- ports:
  - port: 53
    protocol: UDP
  - port: 53
    protocol: TCP
{{- end }}

{{- /* NetworkPolicies see the port behind the Service `kubernetes`. Under `helm template`, lookup finds nothing. */}}
{{- define "quotaapi.clusterEgress" -}}
{{- $ports := .Values.apiServerPorts }}
{{- range (lookup "discovery.k8s.io/v1" "EndpointSlice" "default" "kubernetes").ports }}
{{- $ports = append $ports .port }}
{{- end }}
{{- include "quotaapi.dnsEgress" . }}
- ports:
  {{- range toStrings $ports | uniq }}
  - port: {{ . }}
    protocol: TCP
  {{- end }}
{{- end }}
