# What exists when the demo's history begins. Prices are in euros. The teams' quotas are in company.py.
- kind: Meter
  metadata: {name: pods}
  spec:
    namespaceSelector: &metered {matchLabels: {quota.garden.sapcloud.io/metered: "true"}}
    version: v1
    labels: [owner]
    prices:
    - {metric: requests.cpu, perHour: "0.04"}
    - {metric: requests.memory, per: 1Gi, perHour: "0.005"}
    - {metric: requests.nvidia.com/gpu, perHour: "0.35", nodeLabels: {nvidia.com/gpu.product: Tesla-T4}}
    - {metric: requests.nvidia.com/gpu, perHour: "2.50"}
- kind: Meter
  metadata: {name: clusters.postgresql.cnpg.io}
  spec:
    version: v1
    namespaceSelector: *metered
    charges:
    - times: object.spec.instances
      metrics: "{'postgresql.cnpg.io/instances': 1, 'postgresql.cnpg.io/storage': object.spec.storage.size}"

# Finance gives each department a quota, which its admin divides among the teams.
- kind: Quota
  metadata: {namespace: finance, name: research}
  spec:
    scope: shared
    namespaceSelector: {matchLabels: {department: research}}
    contact: fatima@example.com
    metrics: {requests.cpu: "1600", requests.nvidia.com/gpu: "240"}
    budget: {metrics: {cost: "520000"}}
- kind: Quota
  metadata: {namespace: finance, name: data}
  spec:
    scope: shared
    namespaceSelector: {matchLabels: {department: data}}
    contact: fatima@example.com
    metrics: {requests.cpu: "720", requests.nvidia.com/gpu: "40"}
    budget: {metrics: {cost: "100000"}}
- kind: Quota
  metadata: {namespace: finance, name: engineering}
  spec:
    scope: shared
    namespaceSelector: {matchLabels: {department: engineering}}
    contact: fatima@example.com
    metrics: {requests.cpu: "640"}
    budget: {metrics: {cost: "30000"}}

# The trial account. The CloudProfile and the quotas are those of hack/examples. Its projects are in trial.py.
- kind: CloudProfile
  metadata: {name: sky}
  spec:
    aws:
      constraints:
        machineTypes:
        - {name: small, cpu: "2", gpu: "0", memory: 8Gi, pricePerHour: "0.09"}
        - {name: large, cpu: "8", gpu: "0", memory: 32Gi, pricePerHour: "0.36"}
        - {name: gpu, cpu: "8", gpu: "1", memory: 64Gi, pricePerHour: "2.49"}
        volumeTypes:
        - {name: disk, class: standard, pricePerGiHour: "0.0001"}
        - {name: fast-disk, class: premium, pricePerGiHour: "0.0002"}
        - {name: slow-disk, class: basic, pricePerGiHour: "0.00005"}
- kind: Quota
  metadata: {namespace: garden-trial, name: trial-total}
  spec:
    scope: secret
    metrics: {cpu: "30", memory: 200Gi, storage.standard: 1Ti}
- kind: Quota
  metadata: {namespace: garden-trial, name: trial-project}
  spec:
    scope: project
    clusterLifetimeDays: 14
    metrics: {cpu: "20", gpu: "0", shoots: "5", storage.premium: "0"}
- kind: ShootLimitRange
  metadata: {namespace: garden-blue, name: small}
  spec:
    limits:
    - {type: Worker, max: {machines: "5"}, maxLimitRequestRatio: {machines: "4"}}
