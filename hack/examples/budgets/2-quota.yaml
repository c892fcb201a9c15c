# 500 GPU hours and 1,000 euros a month for each project.
apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata:
  name: research
  namespace: garden-lab
spec:
  scope: project
  metrics: {gpu: "4", cost: "10"}         # at most 4 GPUs and 10 euros an hour at any time
  budget:
    metrics: {gpu: "500", cost: "1000"}   # 500 GPU hours and 1,000 euros
    period: Month
---
# One limit for all projects together.
apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata:
  name: total
  namespace: garden-lab
spec:
  scope: secret
  metrics: {gpu: "8"}
