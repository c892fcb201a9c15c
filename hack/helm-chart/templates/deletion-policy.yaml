{{- if and .Values.meter.enabled .Values.meter.deletionPolicy }}
{{ .Files.Get "policies/deletion.yaml" }}
{{- end }}
