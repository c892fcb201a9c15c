{{- define "quotaapi.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "quotaapi.etcdServers" -}}
{{ .Values.etcd.trial | ternary "http://quotaapi-etcd:2379" (join "," .Values.etcd.servers) }}
{{- end }}

{{- define "quotaapi.etcdArgs" -}}
- --etcd-servers={{ include "quotaapi.etcdServers" . }}
{{- with .Values.etcd.prefix }}
- --etcd-prefix={{ . }}
{{- end }}
{{ include "quotaapi.etcdTlsArgs" . }}
{{- end }}

{{- define "quotaapi.etcdTlsArgs" -}}
{{- if .Values.etcd.tlsSecret -}}
- --etcd-cafile=/etcd-tls/ca.crt
- --etcd-certfile=/etcd-tls/tls.crt
- --etcd-keyfile=/etcd-tls/tls.key
{{- end }}
{{- end }}

{{- define "quotaapi.etcdMount" -}}
{{- if .Values.etcd.tlsSecret -}}
- name: etcd-tls
  mountPath: /etcd-tls
  readOnly: true
{{- end }}
{{- end }}

{{- define "quotaapi.etcdVolume" -}}
{{- with .Values.etcd.tlsSecret -}}
- name: etcd-tls
  secret:
    secretName: {{ . }}
    defaultMode: 0440
{{- end }}
{{- end }}

{{- define "quotaapi.pod" -}}
{{- with .Values.pod }}{{ toYaml . }}{{ end }}
{{- end }}
