# Renews the certificates that `quotaapi register` has issued, a month before they expire. Its service account may
# do nothing else, and the server itself needs no right to write Secrets.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quotaapi-certificate-renewal
  namespace: {{ .Release.Namespace }}
spec:
  schedule: "23 4 * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 300
      template:
        metadata:
          {{- include "quotaapi.podMetadata" (list $ $.Values.jobs "quotaapi-certificate-renewal") | nindent 10 }}
        spec:
          restartPolicy: Never
          serviceAccountName: quotaapi-certificate-renewal
          containers:
          - name: register
            {{- include "quotaapi.image" $ | nindent 12 }}
            args:
            - register
            - --renew
            - --namespace={{ .Release.Namespace }}
            {{- include "quotaapi.jobResources" (list $ "10m" "256Mi") | nindent 12 }}
            {{- include "quotaapi.container" (list $ $.Values.jobs) | nindent 12 }}
          {{- include "quotaapi.pod" (list $ $.Values.jobs) | nindent 10 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quotaapi-certificate-renewal
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quotaapi-certificate-renewal
  namespace: {{ .Release.Namespace }}
rules:
- apiGroups: [""]
  resources: ["secrets"]
  resourceNames: ["quotaapi-serving", "quotaapi-etcd"]
  verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quotaapi-certificate-renewal
  namespace: {{ .Release.Namespace }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quotaapi-certificate-renewal
subjects:
- kind: ServiceAccount
  name: quotaapi-certificate-renewal
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:certificate-renewal
rules:
- apiGroups: ["apiregistration.k8s.io"]
  resources: ["apiservices"]
  resourceNames: ["v1beta1.garden.sapcloud.io"]
  verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quotaapi:certificate-renewal
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quotaapi:certificate-renewal
subjects:
- kind: ServiceAccount
  name: quotaapi-certificate-renewal
  namespace: {{ .Release.Namespace }}
