# One project asks for GPUs, which the quota does not allow.
apiVersion: garden.sapcloud.io/v1beta1
kind: QuotaRequest
metadata:
  name: gpus
  namespace: garden-blue
spec:
  quotaRef:
    namespace: garden-trial
    name: trial-project
  metrics:
    gpu: "2"
  expirationTime: "2099-03-31T00:00:00Z"
  reason: Training of the demo's model.
