{{- /*
Renders nothing, but refuses values that would put the servers on another store by accident. Clients would see every
object deleted, and a provisioner might act on that.
*/}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "quotaapi-etcd" }}
{{- $old := get (.metadata.annotations | default dict) "quota.garden.sapcloud.io/members" }}
{{- if and (not $.Values.etcd.servers) (ne $old (toString $.Values.etcd.members)) }}
{{- fail (printf "etcd.members is %s and cannot be changed: take a snapshot, uninstall, install again and restore it (docs/tasks/etcd.md). To keep your earlier values, pass --reset-then-reuse-values" $old) }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "Deployment" .Release.Namespace "quotaapi" }}
{{- $oldServers := "" }}
{{- $oldPrefix := "/registry" }}
{{- range .spec.template.spec.containers }}
{{- if eq .name "quotaapi" }}
{{- range .args }}
{{- if hasPrefix "--etcd-servers=" . }}{{ $oldServers = trimPrefix "--etcd-servers=" . }}{{ end }}
{{- if hasPrefix "--etcd-prefix=" . }}{{ $oldPrefix = trimPrefix "--etcd-prefix=" . }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- $servers := include "quotaapi.etcdServers" $ }}
{{- $prefix := $.Values.etcd.prefix | default "/registry" }}

{{- /* Members come and go, so one URL in common shows that it is the same etcd. */}}
{{- $same := false }}
{{- range splitList "," $servers }}
{{- if and (has . (splitList "," $oldServers)) (eq $prefix $oldPrefix) }}{{ $same = true }}{{ end }}
{{- end }}

{{- /* The confirmation names the new store, so it does not cover a later change if it stays in the values. */}}
{{- $confirmation := print (first (splitList "," $servers)) $prefix }}
{{- if and (not $same) (ne $.Values.etcd.moveTo $confirmation) }}
{{- fail (printf "this upgrade would change the store from %s in %s to %s in %s. To keep your earlier values, pass --reset-then-reuse-values. If you have already moved the data, confirm the change with --set etcd.moveTo=%s" $oldPrefix $oldServers $prefix $servers $confirmation) }}
{{- end }}
{{- end }}
