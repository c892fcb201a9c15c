# Two projects with a cluster each: 2 GPU machines for 5 euros an hour, and 3 small ones for 0.30.
apiVersion: garden.sapcloud.io/v1beta1
kind: CrossSecretBinding
metadata: {name: lab, namespace: garden-vision}
secretRef: {namespace: garden-lab, name: lab-account}
quotas:
- {namespace: garden-lab, name: total}
- {namespace: garden-lab, name: research}
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Shoot
metadata: {name: training, namespace: garden-vision}
spec:
  cloud:
    profile: lab
    region: eu-west-1
    secretBindingRef: {kind: CrossSecretBinding, name: lab}
    aws:
      workers:
      - {name: pool, machineType: gpu, volumeType: disk, volumeSize: 100Gi, autoScalerMin: 1, autoScalerMax: 2}
      zones: [eu-west-1a]
  kubernetes: {version: 1.14.0}
---
apiVersion: garden.sapcloud.io/v1beta1
kind: CrossSecretBinding
metadata: {name: lab, namespace: garden-web}
secretRef: {namespace: garden-lab, name: lab-account}
quotas:
- {namespace: garden-lab, name: total}
- {namespace: garden-lab, name: research}
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Shoot
metadata: {name: staging, namespace: garden-web}
spec:
  cloud:
    profile: lab
    region: eu-west-1
    secretBindingRef: {kind: CrossSecretBinding, name: lab}
    aws:
      workers:
      - {name: pool, machineType: small, volumeType: disk, volumeSize: 100Gi, autoScalerMin: 1, autoScalerMax: 3}
      zones: [eu-west-1a]
  kubernetes: {version: 1.14.0}
