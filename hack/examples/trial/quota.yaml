apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata: {namespace: garden-trial, name: trial}
spec:
  scope: secret    # one limit for the whole cloud account
  metrics: {cpu: "10"}
  clusterLifetimeDays: 14
---
apiVersion: garden.sapcloud.io/v1beta1
kind: CrossSecretBinding
metadata: {namespace: garden-blue, name: trial}
secretRef: {namespace: garden-trial, name: trial-account}
quotas:
- {namespace: garden-trial, name: trial}
