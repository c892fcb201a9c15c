# Lets a project use the trial cloud account. Both quotas apply to it.
apiVersion: garden.sapcloud.io/v1beta1
kind: CrossSecretBinding
metadata:
  name: trial
  namespace: garden-blue
secretRef:
  namespace: garden-trial
  name: trial-account
quotas:
- namespace: garden-trial
  name: trial-total
- namespace: garden-trial
  name: trial-project
