# A configuration for Alertmanager that tells each quota's contact about its own quota. Replace example.com, and merge it
# into yours; docs/operations.md, "Notifications", has the details.
global:
  smtp_smarthost: smtp.example.com:587
  smtp_from: quotas@example.com
  slack_api_url: https://slack.com/api/chat.postMessage

route:
  receiver: operators
  routes:
  # Mostly only an operator can mend these, so they go to both.
  - receiver: operators
    matchers:
    - alertname =~ "QuotaNotEnforced|QuotaNotReady"
    continue: true
  # A contact is free text, written by whoever may edit a quota. These patterns match the whole text, and are all that
  # keeps that person from sending messages to strangers. Keep them narrow.
  - receiver: quota-mail
    matchers:
    - alertname =~ "Quota[A-Z].*"
    - contact =~ "[A-Za-z0-9_+-]+([.][A-Za-z0-9_+-]+)*@example[.]com"
    group_by: [contact, quota_namespace, quota]
    repeat_interval: 24h
  - receiver: quota-chat
    matchers:
    - alertname =~ "Quota[A-Z].*"
    - contact =~ "#quota-[a-z0-9_-]+"
    group_by: [contact, quota_namespace, quota]
    repeat_interval: 24h

receivers:
# Stands for your own default receiver. It gets the alerts of quotas with any other contact, or with none.
- name: operators
- name: quota-mail
  email_configs:
  - to: '{{ .GroupLabels.contact }}'
    headers:
      Subject: &title 'Quota {{ .GroupLabels.quota_namespace }}/{{ .GroupLabels.quota }} needs your attention'
    # The default HTML links to Alertmanager, where the alerts of all teams are.
    html: ''
    text: &summaries |
      {{ range .Alerts.Firing }}{{ .Annotations.summary }}
      {{ end }}
- name: quota-chat
  slack_configs:
  - channel: '{{ .GroupLabels.contact }}'
    http_config:
      authorization:
        credentials_file: /etc/alertmanager/secrets/slack/token
    title: *title
    title_link: ''
    fallback: *title
    text: *summaries
