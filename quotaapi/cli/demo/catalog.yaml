# What exists when the demo's history begins. Prices are in euros. story.py stays within these limits and budgets.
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
  metadata: {name: services}
  spec: {version: v1, namespaceSelector: *metered}
- kind: Meter
  metadata: {name: clusters.postgresql.cnpg.io}
  spec:
    version: v1
    namespaceSelector: *metered
    charges:
    - times: object.spec.instances
      metrics: "{'postgresql.cnpg.io/instances': 1, 'postgresql.cnpg.io/storage': object.spec.storage.size}"

# Finance gives each department a quota, which its head divides among the teams.
- kind: Quota
  metadata: {namespace: finance, name: research}
  spec:
    scope: shared
    namespaceSelector: {matchLabels: {department: research}}
    contact: fatima@example.com
    metrics: {requests.cpu: "400", requests.nvidia.com/gpu: "40"}
    budget: {metrics: {cost: "60000"}}
- kind: Quota
  metadata: {namespace: research, name: vision}
  spec:
    parentRef: &research {namespace: finance, name: research}
    scope: shared
    namespaceSelector: {matchLabels: {team: vision}}
    contact: rahul@example.com
    metrics: {requests.cpu: "140", requests.nvidia.com/gpu: "18"}
    budget: {metrics: {cost: "28000"}}
- kind: Quota
  metadata: {namespace: research, name: speech}
  spec:
    parentRef: *research
    scope: shared
    namespaceSelector: {matchLabels: {team: speech}}
    contact: rahul@example.com
    metrics: {requests.cpu: "80", requests.nvidia.com/gpu: "6"}
    budget: {metrics: {cost: "12000"}}
- kind: Quota
  metadata: {namespace: research, name: language}
  spec:
    parentRef: *research
    scope: shared
    namespaceSelector: {matchLabels: {team: language}}
    contact: rahul@example.com
    metrics: {requests.cpu: "140", requests.nvidia.com/gpu: "10"}
    budget: {metrics: {cost: "20000"}}
- kind: Quota
  metadata: {namespace: research, name: students}
  spec:
    parentRef: *research
    scope: shared
    namespaceSelector: {matchLabels: {team: students}}
    contact: rahul@example.com
    metrics: {requests.cpu: "16", requests.nvidia.com/gpu: "4"}
    budget: {metrics: {cost: "1200"}, period: Once}

- kind: Quota
  metadata: {namespace: finance, name: engineering}
  spec:
    scope: shared
    namespaceSelector: {matchLabels: {department: engineering}}
    contact: fatima@example.com
    metrics: {requests.cpu: "320"}
    budget: {metrics: {cost: "10000"}}
- kind: Quota
  metadata: {namespace: platform, name: team-shop}
  spec:
    parentRef: &engineering {namespace: finance, name: engineering}
    scope: shared
    namespaceSelector: {matchLabels: {team: shop}}
    contact: petra@example.com
    metrics:
      requests.cpu: "64"
      requests.memory: 256Gi
      postgresql.cnpg.io/instances: "8"
      postgresql.cnpg.io/storage: 1Ti
- kind: Quota
  metadata: {namespace: platform, name: team-search}
  spec:
    parentRef: *engineering
    scope: shared
    namespaceSelector: {matchLabels: {team: search}}
    contact: petra@example.com
    metrics: {requests.cpu: "128", requests.memory: 512Gi}
# The Meter for services is not ready, so this quota is not enforced.
- kind: Quota
  metadata: {namespace: platform, name: team-payments}
  spec:
    parentRef: *engineering
    scope: shared
    namespaceSelector: {matchLabels: {team: payments}}
    contact: petra@example.com
    metrics: {requests.cpu: "64", requests.memory: 256Gi, services.loadbalancers: "4"}

# Sales gives customers trials: short-lived clusters, and a credit that is never renewed.
- kind: CloudProfile
  metadata: {name: aws}
  spec:
    aws:
      constraints:
        machineTypes:
        - {name: small, cpu: "2", memory: 8Gi, pricePerHour: "0.09"}
        - {name: gpu, cpu: "8", gpu: "1", memory: 64Gi, pricePerHour: "2.49"}
        volumeTypes:
        - {name: disk, class: standard, pricePerGiHour: "0.0001"}
- kind: Quota
  metadata: {namespace: trials, name: trial-account}
  spec:
    scope: secret
    metrics: {cpu: "100", memory: 400Gi}
- kind: Quota
  metadata: {namespace: trials, name: trial}
  spec:
    scope: project
    contact: sofia@example.com
    clusterLifetimeDays: 14
    metrics: {cpu: "24", shoots: "6"}
    budget: {metrics: {cost: "400"}, period: Once}
