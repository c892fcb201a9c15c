# Up to 4 small machines, which count as 8 cpu, 32Gi of memory, 80Gi of standard disk.
apiVersion: garden.sapcloud.io/v1beta1
kind: Shoot
metadata:
  name: first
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
        machineType: small
        volumeType: disk
        volumeSize: 20Gi
        autoScalerMin: 1
        autoScalerMax: 4
      zones:
      - eu-west-1a
  kubernetes:
    version: 1.14.0
