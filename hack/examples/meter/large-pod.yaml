# A pod that exceeds the quotas in docs/tasks/rollout.md.
apiVersion: v1
kind: Pod
metadata: {name: large}
spec:
  containers:
  - name: main
    image: nginx
    resources:
      requests: {cpu: "16", memory: 1Gi}
