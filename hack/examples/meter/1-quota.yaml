# One quota for the pods of two namespaces. See docs/tasks/meter.md.
apiVersion: garden.sapcloud.io/v1beta1
kind: Quota
metadata: {namespace: shop, name: team-shop}
spec:
  scope: shared
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: [shop, shop-ci]}
  metrics: {pods: "2", requests.cpu: "10"}
