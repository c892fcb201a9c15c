{{/* Fails on a mistake in the values, which could otherwise give access to the wrong group or the wrong share. */}}
{{- define "projects.check" }}
  {{- $account := .Values.account }}
  {{- $keys := list "namespace" "secret" "total" "share" "binding" }}
  {{- include "projects.checkNames" (dict "where" "account" "names" $account "required" $keys "allowed" $keys) }}
  {{- if not (and .Values.projects (kindIs "slice" .Values.projects)) }}
    {{- fail "projects must be a list with entries such as {namespace: garden-red, group: red}" }}
  {{- end }}
  {{- $required := list "namespace" "group" }}
  {{- $seen := dict }}
  {{- range $index, $project := .Values.projects }}
    {{- $where := printf "project %d (%s)" (add1 $index) (toJson $project) }}
    {{- if not (kindIs "map" $project) }}
      {{- fail (printf "%s must look like {namespace: garden-red, group: red}" $where) }}
    {{- end }}
    {{- include "projects.checkNames" (dict "where" $where "names" $project "required" $required "allowed" (append $required "share")) }}
    {{- if hasKey $seen $project.namespace }}
      {{- fail (printf "%s: this namespace is already in the list" $where) }}
    {{- end }}
    {{- if eq $project.namespace $account.namespace }}
      {{- fail (printf "%s: members could read the account's Secret in this namespace, so choose another one" $where) }}
    {{- end }}
    {{- $_ := set $seen $project.namespace true }}
  {{- end }}
{{- end }}

{{/* Checks the keys and values of the map `names`. Without quotes, YAML turns 007 into 7, and "no" into false. */}}
{{- define "projects.checkNames" }}
  {{- range $key, $name := .names }}
    {{- if not (has $key $.allowed) }}
      {{- fail (printf "%s has the unknown key %s. The keys are %s, and a name with a comma needs quotes" $.where $key (join ", " $.allowed)) }}
    {{- end }}
    {{- if not (or (kindIs "string" $name) (kindIs "invalid" $name)) }}
      {{- fail (printf "%s: the %s must be one name. Put it in quotes if it looks like a number, or like yes or no" $.where $key) }}
    {{- end }}
  {{- end }}
  {{- range .required }}
    {{- if not (get $.names .) }}
      {{- fail (printf "%s needs a %s" $.where .) }}
    {{- end }}
  {{- end }}
{{- end }}
