# Asks for a GPU in the demo's namespace vision-notebooks, as the meter would for a pod.
apiVersion: garden.sapcloud.io/v1beta1
kind: QuotaClaim
metadata: {namespace: vision-notebooks, name: third-notebook}
spec:
  metrics: {requests.nvidia.com/gpu: "1"}
