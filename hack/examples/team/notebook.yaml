# A pod that needs one GPU, in the demo's namespace vision-notebooks.
apiVersion: v1
kind: Pod
metadata: {namespace: vision-notebooks, name: third-notebook}
spec:
  containers:
  - name: notebook
    image: example.com/notebook
    resources:
      requests: {cpu: "4", memory: 16Gi}
      limits: {nvidia.com/gpu: "1"}
