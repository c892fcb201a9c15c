# `python -m hack.chart_values` copies these comments to docs/install.md.

image:
  # The image's name, with your registry and without a tag.
  repository: quotaapi
  # The image's tag. Empty: the chart's appVersion.
  tag: ""

# Number of servers. All of them serve; one of them also runs the controllers.
replicas: 2

# Requests and limits of each server. The defaults suffice for [40,000 pods](operations.md#sizing).
resources:
  requests:
    cpu: 250m
    memory: 256Mi
  limits:
    memory: 512Mi

etcd:
  # Install [an etcd](operations.md#the-charts-etcd) with this number of members: 3, or 1 for a trial. Cannot be changed later.
  members: 0
  # StorageClass of its volumes, which should be SSDs. Empty: the cluster's default. Cannot be changed later.
  storageClass: ""
  # Size in GiB at which its database is [full](operations.md#etcd-is-full). A member's memory is limited to the same size. The default suffices for 80,000 pods, or for 40,000 pods in 2,000 namespaces. For [5,000 namespaces](operations.md#many-namespaces), set 4.
  quotaGiB: 2
  # Size of each volume in GiB: at least four times `quotaGiB`, so that a restore fits. Cannot be changed later.
  volumeGiB: 8
  # URLs of [your own etcd](#your-own-etcd), with ports. Either this or `etcd.members` is required.
  servers: []
  # Secret with `ca.crt`, `tls.crt` and `tls.key`, the client certificate for your own etcd.
  tlsSecret: ""
  # Prefix of all keys in etcd. Empty: `/registry`.
  prefix: ""
  # Confirms an upgrade to another etcd or prefix, which is refused otherwise. The refusal says what to put here.
  moveTo: ""

backup:
  # Name of your PersistentVolumeClaim for snapshots of etcd. Empty: no backups are made.
  claim: ""
  # When to take a snapshot, as a CronJob's schedule.
  schedule: "17 */6 * * *"
  # Number of snapshots to keep.
  keep: 28

# The currency of all prices and budgets, such as `EUR`. Clients show it; nothing is converted.
currency: ""
# The namespace labels by which the bill can be grouped. Each day records their values, so a new label applies from then on.
billingLabels: [team, department, cost-center]

# More arguments of `quotaapi serve`, except `--etcd-servers` and `--etcd-prefix`.
extraArgs: []

# More volumes of the servers, for example a ConfigMap with an audit policy.
volumes: []

# Where the servers mount these volumes.
volumeMounts: []

# Fields of every pod: `affinity`, `imagePullSecrets`, `nodeSelector`, `tolerations`.
pod: {}

# Priority of servers, meter and etcd. A tenant's pod of a higher priority can evict them.
priorityClassName: system-cluster-critical

# Restrict the connections of the servers, the meter, etcd and the web page.
networkPolicy: true

# Ports at which the NetworkPolicies let pods reach kube-apiserver. Helm adds the one that `kubectl get endpointslice kubernetes` shows; `helm template` cannot.
apiServerPorts: [443, 6443]

# Ports at which the NetworkPolicy lets the servers reach the pods of admission webhooks. Gatekeeper uses 8443, Kyverno 9443.
webhookPorts: [443, 8443, 9443]

# Check all balances every four minutes with `quotaapi verify`.
verify: true

meter:
  # Run [the meter](#the-meter), which charges the objects of this cluster as the Meters say.
  enabled: false
  # Number of replicas. While none runs, Meters with the action `Deny` refuse the writes that they guard, unless their `failurePolicy` is `Ignore`.
  replicas: 2
  # Requests and limits of each replica. The defaults suffice for [100,000 pods](operations.md#sizing).
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 512Mi
  # More arguments of `quotaapi meter`, such as `--cluster=east` or `--exclude-namespace=etcd`.
  extraArgs: []
  # Who may connect to the meter, as peers of a NetworkPolicy: the addresses of kube-apiserver, and Prometheus. Empty: everybody may connect.
  clients: []
  # Install [the deletion policy](security.md#the-deletion-policy), which keeps tenants from removing pods and claims that are still in use. Recommended for production.
  deletionPolicy: false

ui:
  # Run [the web page](ui.md#in-a-cluster), at which people sign in with a token.
  enabled: false
  # The address that people open, such as `https://quota.example.com`: HTTPS, and no path. The default suits `kubectl port-forward`.
  url: http://localhost:8080
  ingress:
    # Create an Ingress of this class, with the certificate in Secret `quotaapi-ui-tls`. Empty: route to Service `quotaapi-ui` yourself.
    className: ""
    # Annotations of the Ingress, for example for cert-manager.
    annotations: {}
  oauth2Proxy:
    # Let [oauth2-proxy](ui.md#with-oauth2-proxy) sign people in at this OIDC issuer, whose ID tokens kube-apiserver accepts.
    issuer: ""
    # The image of oauth2-proxy, with your registry and a tag.
    image: ""

monitoring:
  # ServiceMonitors, PrometheusRule and dashboards. Requires the Prometheus operator.
  enabled: false
  # Labels by which your Prometheus selects the ServiceMonitors and the PrometheusRule.
  labels: {}

# Let a Job with the rights of a cluster-admin run `quotaapi register` before each installation and upgrade, and
# `quotaapi unregister` after the release is deleted. Otherwise, run both yourself. Leave it off if you bring your own certificate.
register: false
