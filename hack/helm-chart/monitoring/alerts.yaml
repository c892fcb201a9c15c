# A rule file for Prometheus. docs/operations.md, "Monitoring", says what to do about each alert, and how to load it.
groups:
- name: quotaapi-quotas
  rules:
  - record: quota:quotaapi_quota_info:max
    # Gives alerts the label `contact`, by which alertmanager.yaml routes them. While replicas report different contacts,
    # `topk` keeps one: two would make the rules fail for all quotas.
    expr: topk by (quota_namespace, quota) (1, max by (quota_namespace, quota, contact) (quotaapi_quota_info))
  - alert: QuotaNearLimit
    # From the quota's warnAtPercent on, like its condition NearLimit.
    expr: |
      (
        max by (quota_namespace, quota, project, metric) (quotaapi_quota_used / quotaapi_quota_hard)
          >= on (quota_namespace, quota) group_left () max by (quota_namespace, quota) (quotaapi_quota_warn_ratio)
          < 1
      ) * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: info
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }}{{ with $labels.project }}, project {{ . }}{{ end }}:
        {{ $value | humanizePercentage }} of {{ $labels.metric }} are used.
  - alert: QuotaExhausted
    expr: |
      (
        max by (quota_namespace, quota, project, metric) (quotaapi_quota_used / quotaapi_quota_hard) >= 1
      ) * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }}{{ with $labels.project }}, project {{ . }}{{ end }}:
        {{ $labels.metric }} is used up. Requests for more are refused, unless the quota only warns.
  - alert: QuotaBudgetNearlySpent
    expr: |
      (
        max by (quota_namespace, quota, project, metric) (quotaapi_quota_budget_spent / quotaapi_quota_budget_hard)
          >= on (quota_namespace, quota) group_left () max by (quota_namespace, quota) (quotaapi_quota_warn_ratio)
          < 1
      ) * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: info
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }}{{ with $labels.project }}, project {{ . }}{{ end }}:
        {{ $value | humanizePercentage }} of the budget for {{ $labels.metric }} is spent.
  - alert: QuotaBudgetRunsOutSoon
    # At the current rate, before the budget renews, and within three days or a tenth of its period, whichever is shorter.
    expr: |
      (
        max by (quota_namespace, quota, project, metric) (quotaapi_quota_budget_runs_out_timestamp_seconds) - time()
          < 3 * 24 * 3600
        unless
        max by (quota_namespace, quota, project, metric) (quotaapi_quota_budget_runs_out_timestamp_seconds) - time()
          >= on (quota_namespace, quota) group_left () max by (quota_namespace, quota) (quotaapi_quota_budget_period_seconds) / 10
      ) * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }}{{ with $labels.project }}, project {{ . }}{{ end }}:
        the budget for {{ $labels.metric }} runs out in {{ $value | humanizeDuration }}.
  - alert: QuotaBudgetSpent
    expr: |
      (
        max by (quota_namespace, quota, project, metric) (quotaapi_quota_budget_spent / quotaapi_quota_budget_hard) >= 1
      ) * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }}{{ with $labels.project }}, project {{ . }}{{ end }}:
        {{ $value | humanizePercentage }} of the budget for {{ $labels.metric }} is spent. Requests for more are refused, unless the quota only warns.
  - alert: QuotaRequestWaiting
    expr: |
      max by (quota_namespace, quota, project) (quotaapi_quota_pending_requests)
        * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: info
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }}, project {{ $labels.project }}:
        requests waiting for a decision: {{ $value }}. `kubectl quota requests -n {{ $labels.quota_namespace }}` lists them.
  - alert: QuotaOmittedByBinding
    expr: max by (quota_namespace, quota) (quotaapi_quota_omitting_bindings) > 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }} does not count everything in its account.
        Bindings of its secret that omit it: {{ $value }}.
  - alert: QuotaNotReady
    expr: |
      (max by (quota_namespace, quota) (quotaapi_quota_ready) == 0)
        * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }} does not count all namespaces that it selects.
        Its condition Ready says why.
  - alert: QuotaNotEnforced
    expr: |
      (
        max by (quota_namespace, quota) (quotaapi_quota_enforced) == 0
        unless max by (quota_namespace, quota) (quotaapi_quota_ready) == 0
      ) * on (quota_namespace, quota) group_left (contact) quota:quotaapi_quota_info:max
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: >-
        Quota {{ $labels.quota_namespace }}/{{ $labels.quota }} can be exceeded. Its condition Enforced says why, and what to do.

- name: quotaapi-server
  rules:
  - alert: QuotaapiNoReadyReplica
    expr: absent(quotaapi_ready > 0)
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: No replica of quotaapi is ready. All requests fail.
  - alert: QuotaapiNoLeader
    expr: sum by (job) (quotaapi_leader) == 0
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: No replica of quotaapi leads. Nothing expires, quotas do not follow labels, and balances are not checked.
  - alert: QuotaapiSlow
    expr: |
      histogram_quantile(0.99, sum by (job, verb, le) (
        rate(apiserver_request_sli_duration_seconds_bucket{group="garden.sapcloud.io", scope="resource", verb!="WATCH"}[5m])
      )) > 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: One of a hundred {{ $labels.verb }} requests for a single object takes {{ $value | humanizeDuration }} or longer.
  - alert: QuotaapiCertificateExpires
    expr: min by (job) (quotaapi_serving_certificate_expiration_timestamp_seconds) - time() < 14 * 86400
    for: 1h
    labels:
      severity: warning
      certificate: serving
    annotations:
      summary: The serving certificate of quotaapi expires in {{ $value | humanizeDuration }}.
  - alert: QuotaapiCertificateExpires
    expr: min by (job) (quotaapi_etcd_client_certificate_expiration_timestamp_seconds) - time() < 14 * 86400
    for: 1h
    labels:
      severity: warning
      certificate: etcd-client
    annotations:
      summary: The certificate of quotaapi for etcd expires in {{ $value | humanizeDuration }}. Then all requests fail.
  - alert: QuotaapiCertificateExpires
    # Earlier than the others, because all certificates that the CA has signed have to be replaced.
    expr: min by (job, bundle) (quotaapi_ca_expiration_timestamp_seconds) - time() < 60 * 86400
    for: 1h
    labels:
      severity: warning
      certificate: ca
    annotations:
      summary: A CA in the {{ $labels.bundle }} bundle of quotaapi expires in {{ $value | humanizeDuration }}.
  - alert: QuotaapiAuditEventsLost
    # kube-apiserver has this metric, too.
    expr: sum by (job) (increase(apiserver_audit_error_total[10m]) and on (job, instance) quotaapi_build_info) > 0
    labels:
      severity: warning
    annotations:
      summary: quotaapi cannot write its audit log, and events are lost.

- name: quotaapi-balances
  rules:
  - alert: QuotaapiLedgerDrift
    expr: sum by (job) (increase(quotaapi_ledger_drift_total[30m])) > 0
    labels:
      severity: critical
    annotations:
      summary: Balances of quotas were wrong. Something else than quotaapi writes to its etcd.
  - alert: QuotaapiClockWrong
    expr: sum by (job) (increase(quotaapi_ledger_clock_behind_total[30m])) > 0
    labels:
      severity: warning
    annotations:
      summary: The clock of a replica of quotaapi is or was wrong. Budgets and the history of spending may stand still.
  - alert: QuotaapiVerificationFailed
    # kube-state-metrics has this metric, of the CronJob that runs `quotaapi verify`.
    expr: max by (namespace, job_name) (kube_job_status_failed{job_name=~"quotaapi-verify.*"}) > 0
    labels:
      severity: critical
    annotations:
      summary: >-
        Job {{ $labels.namespace }}/{{ $labels.job_name }} has failed. `quotaapi verify` found wrong balances, or could not
        read etcd's history; the log of the Job says which.
  - alert: QuotaapiOrphanedObjects
    expr: max by (job) (quotaapi_orphaned_objects) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: '{{ $value }} objects are in namespaces that no longer exist. Shoots and claims among them stay charged.'

- name: quotaapi-etcd
  rules:
  - alert: QuotaapiBackupFailed
    # kube-state-metrics has these metrics. The last one is absent until a run has succeeded.
    expr: |
      max by (namespace, cronjob) (
        kube_cronjob_status_last_schedule_time{cronjob="quotaapi-backup"}
          unless kube_cronjob_status_last_schedule_time <= kube_cronjob_status_last_successful_time
      )
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: The last run of CronJob {{ $labels.namespace }}/{{ $labels.cronjob }} has saved no snapshot of etcd.
  - alert: QuotaapiEtcdNearlyFull
    expr: |
      max by (job) (apiserver_storage_size_bytes and on (job, instance) quotaapi_build_info)
        / min by (job) (quotaapi_etcd_size_limit_bytes)
      > 0.8
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: etcd's database has reached {{ $value | humanizePercentage }} of its limit.
  - alert: QuotaapiEtcdFull
    expr: max by (job) (quotaapi_etcd_full) > 0
    labels:
      severity: critical
    annotations:
      summary: etcd's database is full. Every write fails.

- name: quotaapi-admission
  rules:
  - alert: QuotaapiControllerBlocked
    expr: sum by (job, user) (increase(quotaapi_controller_admission_refusals_total[10m])) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: A webhook or policy keeps refusing the writes of {{ $labels.user }}.
  - alert: QuotaapiControllerBug
    expr: sum by (job, controller) (increase(quotaapi_controller_failures_total{cause="bug"}[10m])) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: The controller {{ $labels.controller }} keeps failing with an unexpected error.
  - alert: QuotaapiAdmissionOutdated
    expr: |
      min by (job) (quotaapi_admission_cluster_watch_up or quotaapi_admission_manifests_last_reload_successful) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: quotaapi cannot read changes of webhooks, policies or ResourceQuotas.

- name: quotaapi-meter
  rules:
  - alert: QuotaapiMeterDown
    # The meter is optional, so `absent` cannot be used. Replicas that have vanished count for an hour.
    expr: |
      (max by (job) (max_over_time(quotaapi_meter_replica_ready[1h])) or max by (job) (up{job="quotaapi-meter"}))
        unless max by (job) (quotaapi_meter_replica_ready) > 0
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: No replica of the meter is ready. Writes that Meters with the action Deny guard are refused.
  - alert: QuotaapiEmergencySwitchOn
    expr: max by (job) (quotaapi_meter_emergency_switch) == 1
    labels:
      severity: warning
    annotations:
      summary: The emergency switch is on, so no quota is enforced in this cluster. Turn it off when the outage is over.
  - alert: QuotaapiMeterNotReady
    expr: max by (job, meter) (quotaapi_meter_ready) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: The Meter {{ $labels.meter }} is not ready. Its condition Ready says why.
  - alert: QuotaapiMeterUnpricedObjects
    expr: max by (job, meter) (quotaapi_meter_objects{state="unpriced"}) > 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: 'Objects that the Meter {{ $labels.meter }} cannot price: {{ $value }}. Its status names them.'
