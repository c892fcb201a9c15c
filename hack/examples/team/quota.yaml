apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata: {namespace: platform, name: notebooks}
spec:
  scope: shared
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: vision-notebooks}}
  metrics: {requests.nvidia.com/gpu: "2"}
