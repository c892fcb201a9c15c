# A third project asks to keep its clusters for 30 more days.
apiVersion: garden.sapcloud.io/v1beta1
kind: CrossSecretBinding
metadata:
  name: trial
  namespace: garden-red
secretRef:
  namespace: garden-trial
  name: trial-account
quotas:
- namespace: garden-trial
  name: trial-total
- namespace: garden-trial
  name: trial-project
---
apiVersion: garden.sapcloud.io/v1beta1
kind: QuotaRequest
metadata:
  name: longer-life
  namespace: garden-red
spec:
  quotaRef:
    namespace: garden-trial
    name: trial-project
  additionalLifetimeDays: 30
  reason: The course takes six weeks.
