# One limit for all projects together.
apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata:
  name: trial-total
  namespace: garden-trial
spec:
  scope: secret
  metrics:
    cpu: "30"
    memory: 200Gi
    storage.standard: 1Ti
