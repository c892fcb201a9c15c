{{- /* Renders nothing, but refuses values that can't work in the nodes' own network. */}}
{{- $meter := and .Values.meter.enabled .Values.meter.hostNetwork }}
{{- if and .Values.hostNetwork (eq (int .Values.securePort) 10250) }}
{{- fail "with hostNetwork, securePort must not be 10250, which the kubelet uses. Choose a free port, such as 10261" }}
{{- end }}
{{- if and $meter (eq (int .Values.meter.securePort) 10250) }}
{{- fail "with meter.hostNetwork, meter.securePort must not be 10250, which the kubelet uses. Choose a free port, such as 10262" }}
{{- end }}
{{- if and $meter .Values.hostNetwork (eq (int .Values.securePort) (int .Values.meter.securePort)) }}
{{- fail "with hostNetwork, securePort and meter.securePort must differ, so that a server and a meter can share a node" }}
{{- end }}
{{- if and .Values.clients (or $meter (not .Values.meter.enabled)) (or .Values.hostNetwork .Values.hub.url) }}
{{- fail "clients can't protect pods with hostNetwork, because NetworkPolicies don't apply there. Remove it, and restrict their ports with the nodes' firewall" }}
{{- end }}
