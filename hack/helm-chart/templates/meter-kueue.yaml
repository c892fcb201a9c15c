{{- if and .Values.meter.enabled .Values.meter.kueue }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace "quotaapi-kueue").data }}
{{- if not $data }}
{{- $pair := genSelfSignedCert "quotaapi-kueue" nil (list (printf "quotaapi-kueue.%s.svc" .Release.Namespace)) 3650 }}
{{- $data = dict "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) "token" (randAlphaNum 40 | lower | b64enc) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: quotaapi-kueue
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
---
# A second name for the meter's port, by which the meter knows to present the certificate above.
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-kueue
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  selector:
    app.kubernetes.io/name: quotaapi-meter
  ports:
  - name: https
    port: 443
    targetPort: https
---
# The meter must not be able to write this object, because it could then change any object in the cluster.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: quotaapi-kueue
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    # Otherwise AKS edits the webhook's selector, which conflicts with Helm and GitOps tools.
    admissions.enforcer/disabled: "true"
webhooks:
- name: kueue.quota.garden.sapcloud.io
  rules:
  - operations: ["CREATE"]
    apiGroups: ["kueue.x-k8s.io"]
    apiVersions: ["v1beta2"]
    resources: ["workloads"]
    scope: Namespaced
  clientConfig:
    caBundle: {{ get $data "tls.crt" }}
    service:
      name: quotaapi-kueue
      namespace: {{ .Release.Namespace }}
      path: /kueue/{{ b64dec $data.token }}
  failurePolicy: Ignore
  timeoutSeconds: 5
  sideEffects: None
  admissionReviewVersions: ["v1"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter-kueue
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: ["kueue.x-k8s.io"]
  resources: ["workloads"]
  verbs: ["get", "list", "watch", "patch"]
# To predict what a Workload's pods will ask for.
- apiGroups: [""]
  resources: ["limitranges"]
  verbs: ["list"]
- apiGroups: ["resource.k8s.io"]
  resources: ["resourceclaimtemplates"]
  verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:meter-kueue
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:meter-kueue
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quotaapi-kueue
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
rules:
- apiGroups: [""]
  resources: ["secrets"]
  resourceNames: ["quotaapi-kueue"]
  verbs: ["list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quotaapi-kueue
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quotaapi-kueue
subjects:
- kind: ServiceAccount
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
{{- end }}
