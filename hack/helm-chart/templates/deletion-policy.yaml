{{- if and .Values.meter.enabled .Values.meter.deletionPolicy }}
{{- $metadata := print "\nmetadata:" (include "quotaapi.labels" (list $) | nindent 2) }}
{{- $actions := has .Values.meter.action (list "Warn" "Observe") | ternary "[Warn, Audit]" "[Deny]" }}
{{ .Files.Get "policies/deletion.yaml" | replace "\nmetadata:" $metadata | replace "validationActions: [Deny]" (print "validationActions: " $actions) }}
{{- end }}
