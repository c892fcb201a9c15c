# Scrapes quotaapi from a Prometheus that runs in the cluster without the operator. Merge this file into your own
# configuration. For details, see docs/tasks/monitoring.md, "Without the Prometheus operator".
rule_files:
- alerts.yaml

# Keep the jobs' names, because the alerts use them.
scrape_configs:
- job_name: quotaapi
  scrape_interval: 30s
  scheme: https
  # The servers get a new CA every year, so a copy of it would go stale. That is why they aren't verified, and are sent
  # a token that can only read metrics, instead of Prometheus' own.
  tls_config: {insecure_skip_verify: true}
  authorization: {credentials_file: /etc/quotaapi/token}
  kubernetes_sd_configs: &quotaapi-pods
  - role: pod
    namespaces: {names: [quotaapi]}
    selectors: [{role: pod, field: status.phase=Running}]
  relabel_configs:
  - action: keep
    source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
    regex: quotaapi;https
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}

- job_name: quotaapi-meter
  scrape_interval: 30s
  scheme: https
  tls_config: {insecure_skip_verify: true}
  kubernetes_sd_configs: *quotaapi-pods
  relabel_configs:
  - action: keep
    source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
    regex: quotaapi-meter;https
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}

- job_name: quotaapi-etcd
  scrape_interval: 30s
  kubernetes_sd_configs: *quotaapi-pods
  relabel_configs:
  - action: keep
    source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
    regex: quotaapi-etcd;metrics
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
