# Another project asks for faster, more expensive disks.
apiVersion: garden.sapcloud.io/v1beta1
kind: CrossSecretBinding
metadata:
  name: trial
  namespace: garden-green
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
  name: fast-disks
  namespace: garden-green
spec:
  quotaRef:
    namespace: garden-trial
    name: trial-project
  metrics:
    storage.premium: 200Gi
  reason: The database of the demo is too slow.
