{{- /*
The settings that every component has. These templates take a list: the root context, the component's values, and for
some the pods' name. A component's maps are merged with those under `global`, and its other settings replace them.
*/}}

{{- define "quotaapi.merged" -}}
{{- $root := index . 0 }}
{{- $key := index . 2 }}
{{- $merged := dict }}
{{- range list $root.Values.global (index . 1) }}
{{- range $name, $value := get . $key | default dict }}
{{- $_ := set $merged $name $value }}
{{- end }}
{{- end }}
{{- toYaml $merged }}
{{- end }}

{{- define "quotaapi.podMetadata" -}}
{{- $labels := include "quotaapi.merged" (list (index . 0) (index . 1) "podLabels") | fromYaml -}}
{{ include "quotaapi.labels" (list (index . 0) (dict "app.kubernetes.io/name" (index . 2)) $labels) }}
{{- with include "quotaapi.merged" (list (index . 0) (index . 1) "podAnnotations") | fromYaml }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "quotaapi.pod" -}}
{{- $root := index . 0 }}
{{- $component := index . 1 }}
{{- $security := include "quotaapi.merged" (append . "securityContext") | fromYaml }}
{{- /* OpenShift assigns a group from the namespace's range, and rejects any other. */}}
{{- if and ($root.Capabilities.APIVersions.Has "security.openshift.io/v1") (eq (int $security.fsGroup) 10001) }}
{{- $_ := unset $security "fsGroup" }}
{{- end -}}
securityContext:
  {{- toYaml $security | nindent 2 }}
{{- with include "quotaapi.merged" (append . "nodeSelector") | fromYaml }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key := list "affinity" "tolerations" "imagePullSecrets" }}
{{- with get $component $key | default (get $root.Values.global $key) }}
{{ $key }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- if $component.hostNetwork }}
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
{{- end }}

{{- define "quotaapi.container" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- include "quotaapi.merged" (append . "containerSecurityContext") | nindent 2 }}
{{- end }}

{{- /* How strictly the replicas of a Deployment are spread across nodes. Takes only the root context. */}}
{{- define "quotaapi.replicaSpreading" -}}
# If the old pods counted during a rollout, all new ones could end up on one node.
matchLabelKeys: [pod-template-hash]
{{- if .Values.separateNodes }}
whenUnsatisfiable: DoNotSchedule
nodeTaintsPolicy: Honor
minDomains: 2
{{- else }}
whenUnsatisfiable: ScheduleAnyway
{{- end }}
{{- end }}

{{- /* Takes only the component's values. */}}
{{- define "quotaapi.strategy" -}}
# After the hub was off, its servers can take ten minutes longer to start, and the meters wait for them.
progressDeadlineSeconds: 900
strategy:
  rollingUpdate:
    {{- if .hostNetwork }}
    # A new pod may need the port that an old one occupies on its node.
    maxUnavailable: 1
    maxSurge: 0
    {{- else }}
    maxUnavailable: 0
    maxSurge: 1
    {{- end }}
{{- end }}

{{- /* The resources of a Job. Takes the root context, and the Job's default CPU request and memory limit. */}}
{{- define "quotaapi.jobResources" -}}
{{- $defaults := dict "requests" (dict "cpu" (index . 1) "memory" "128Mi") }}
{{- with index . 2 }}
{{- $_ := set $defaults "limits" (dict "memory" .) }}
{{- end -}}
resources:
  {{- (index . 0).Values.jobs.resources | default $defaults | toYaml | nindent 2 }}
{{- end }}

{{- /* The spec of a Job that runs `quotaapi install-meters`. Takes the root context, the Job's name and more flags. */}}
{{- define "quotaapi.metersJob" -}}
{{- $root := index . 0 }}
{{- $name := index . 1 -}}
backoffLimit: 3
# Helm keeps a failed Job, even after uninstalling.
ttlSecondsAfterFinished: 3600
podFailurePolicy:
  rules:
  # The values were rejected, so trying again wouldn't help.
  - action: FailJob
    onExitCodes:
      operator: In
      values: [1]
template:
  metadata:
    {{- include "quotaapi.podMetadata" (list $root $root.Values.jobs $name) | nindent 4 }}
  spec:
    restartPolicy: Never
    serviceAccountName: {{ $name }}
    containers:
    - name: install-meters
      {{- include "quotaapi.image" $root | nindent 6 }}
      args:
      - install-meters
      - --prune
      - --action={{ $root.Values.meter.action }}
      - --failure-policy={{ $root.Values.meter.failurePolicy }}
      - {{ print "--prices=" (toJson $root.Values.meter.prices) | quote }}
      - {{ print "--confirm-prices=" ($root.Values.meter.confirmPrices | default "") | quote }}
      {{- concat (rest (rest .)) $root.Values.meter.builtIn | toYaml | nindent 6 }}
      {{- include "quotaapi.jobResources" (list $root "10m" "256Mi") | nindent 6 }}
      {{- include "quotaapi.container" (list $root $root.Values.jobs) | nindent 6 }}
    {{- include "quotaapi.pod" (list $root $root.Values.jobs) | nindent 4 }}
{{- end }}
