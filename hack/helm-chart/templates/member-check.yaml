{{- /* Renders nothing, but refuses values that can't work in a member, or that were meant for another cluster. */}}
{{- $hub := .Values.hub }}
{{- $meter := .Values.meter }}
{{- $joined := (lookup "v1" "ConfigMap" "kube-public" "quotaapi-hub").data }}
{{- if $hub.url }}
{{- if eq (empty $hub.kubeconfig) (empty $hub.kubeconfigSecret) }}
{{- fail "hub.url needs either hub.kubeconfig or hub.kubeconfigSecret, but not both (docs/tasks/clusters.md)" }}
{{- end }}
{{- if eq $meter.cluster "local" }}
{{- fail "a member needs a name of its own: set meter.cluster to the name that you passed to `quotaapi join`" }}
{{- end }}
{{- $hubOnly := dict "ui.enabled" .Values.ui.enabled "backup.claim" .Values.backup.claim "importMode" .Values.importMode }}
{{- range $name, $value := pick $meter "action" "failurePolicy" "prices" }}
{{- $_ := set $hubOnly (print "meter." $name) $value }}
{{- end }}
{{- range $name, $value := $hubOnly }}
{{- if $value }}
{{- fail (printf "%s has no effect in a member: set it on the hub (docs/tasks/clusters.md, \"Configure a member\")" $name) }}
{{- end }}
{{- end }}
{{- if lookup "apps/v1" "Deployment" .Release.Namespace "quotaapi" }}
{{- fail "these values are for a member, and would remove this cluster's quotaapi servers. Check --kube-context, or uninstall first" }}
{{- end }}
{{- if and $joined (ne $joined.cluster $meter.cluster) }}
{{- fail (printf "these values are for the member %s, but this cluster is %s. Check --kube-context, or uninstall first" $meter.cluster $joined.cluster) }}
{{- end }}
{{- else if or $hub.kubeconfig $hub.kubeconfigSecret }}
{{- fail "hub.kubeconfig and hub.kubeconfigSecret need hub.url (docs/tasks/clusters.md)" }}
{{- else if $joined }}
{{- fail (printf "this cluster is the member %s, but hub.url is empty. Pass its values file and the output of `quotaapi join`, each with -f (docs/tasks/clusters.md, \"Upgrade a member\")" $joined.cluster) }}
{{- end }}
