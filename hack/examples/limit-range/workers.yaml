# Each worker group in the project can have up to 5 machines. A group that doesn't give a number gets 1.
apiVersion: garden.sapcloud.io/v1beta1
kind: ShootLimitRange
metadata:
  name: workers
  namespace: garden-blue
spec:
  limits:
  - type: Worker
    default:
      machines: "1"
    max:
      machines: "5"
