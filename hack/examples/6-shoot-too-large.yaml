# Up to 2 large machines, which count as 16 cpu. That is more than the example quotas have left.
apiVersion: garden.sapcloud.io/v1beta1
kind: Shoot
metadata:
  name: second
  namespace: garden-blue
spec:
  cloud:
    profile: sky
    region: eu-west-1
    secretBindingRef:
      kind: CrossSecretBinding
      name: trial
    aws:
      workers:
      - name: pool
        machineType: large
        volumeType: disk
        volumeSize: 20Gi
        autoScalerMin: 1
        autoScalerMax: 2
      zones:
      - eu-west-1a
  kubernetes:
    version: 1.14.0
