# A pod that needs eight GPUs, in the demo's namespace vision-training.
apiVersion: v1
kind: Pod
metadata: {namespace: vision-training, name: train}
spec:
  containers:
  - name: train
    image: example.com/train
    resources:
      requests: {cpu: "16", memory: 64Gi}
      limits: {nvidia.com/gpu: "8"}
