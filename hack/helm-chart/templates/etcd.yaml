{{- if not (or .Values.etcd.servers .Values.hub.url) }}
{{- $members := int .Values.etcd.members }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "quotaapi-etcd" }}
{{- $old := get (.metadata.annotations | default dict) "quota.garden.sapcloud.io/members" }}
{{- if ne $old (toString $members) }}
{{- fail (printf "etcd.members is %s and cannot be changed: take a snapshot, uninstall, install again and restore it (docs/tasks/etcd.md). To keep your earlier values, pass your values file with -f (docs/tasks/chart.md)" $old) }}
{{- end }}
{{- end }}
{{- /* A restore needs space for the old data, the snapshot and the new data. The rest is for the write-ahead log. */}}
{{- if lt (int .Values.etcd.volumeGiB) (mul 4 .Values.etcd.quotaGiB) }}
{{- fail (printf "etcd.volumeGiB is %v, but must be at least four times etcd.quotaGiB (%v), or a restore might not fit. If quotaapi is already installed, see docs/tasks/etcd.md, \"Enlarge the volumes\"" .Values.etcd.volumeGiB .Values.etcd.quotaGiB) }}
{{- end }}
{{- $cluster := list }}
{{- range until $members }}
{{- $cluster = append $cluster (printf "quotaapi-etcd-%d=https://quotaapi-etcd-%d-peer.%s.svc:2380" . . $.Release.Namespace) }}
# For clients. Unlike a pod's address, that of a Service outlasts a restart, so no cached name leads nowhere.
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-etcd-{{ . }}
  namespace: {{ $.Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  selector:
    statefulset.kubernetes.io/pod-name: quotaapi-etcd-{{ . }}
  ports:
  - name: client
    port: 2379
---
# For the other members, which need it to become ready. With the pods' own names, two members that restart within DNS's
# 30 seconds of caching would not find each other, and the third would have no quorum when its turn comes.
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-etcd-{{ . }}-peer
  namespace: {{ $.Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: quotaapi-etcd-{{ . }}
  ports:
  - name: peer
    port: 2380
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
data:
  {{- (.Files.Glob "etcd/*").AsConfig | nindent 2 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
  annotations:
    quota.garden.sapcloud.io/members: {{ quote $members }}
spec:
  # Required before Kubernetes 1.33. The pods need no names of their own, so there is no such Service.
  serviceName: quotaapi-etcd
  replicas: {{ $members }}
  podManagementPolicy: Parallel
  # Clients reach a restarted member before the next one stops.
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-etcd
  template:
    metadata:
      {{- include "quotaapi.podMetadata" (list $ $.Values.etcd "quotaapi-etcd") | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ quote .Values.priorityClassName }}
      topologySpreadConstraints:
      {{- with $.Values.etcd.topologySpreadConstraints }}
      {{- toYaml . | nindent 6 }}
      {{- else }}
      # Without minDomains, members share a node if too few nodes are available, even if only during a drain.
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        {{- if .Values.separateNodes }}
        minDomains: {{ $members }}
        {{- end }}
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi-etcd
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi-etcd
      {{- end }}
      containers:
      - name: etcd
        # Nothing in this pod depends on the release's version, so an ordinary upgrade restarts no member.
        {{- include "quotaapi.imageFields" (merge (deepCopy .Values.etcd.image) (omit .Values.image "tag" "digest")) | nindent 8 }}
        command: [sh, /scripts/start]
        env:
        - name: ETCD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - {name: EXPECTED_VERSION, value: {{ quote .Values.etcd.version }}}
        - {name: ETCD_DATA_DIR, value: /etcd/data}
        - {name: ETCD_QUOTA_BACKEND_BYTES, value: {{ mul .Values.etcd.quotaGiB 1073741824 | quote }}}
        # etcd keeps this many Raft entries in memory, and 5,000 more. The default is 100,000.
        - {name: ETCD_SNAPSHOT_COUNT, value: "1000"}
        - name: MEMORY_LIMIT_BYTES
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
        - {name: ETCD_INITIAL_CLUSTER, value: {{ join "," $cluster | quote }}}
        # For etcd, 0.0.0.0 includes all IPv6 addresses, whereas [::] would fail on a host without IPv6.
        - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:2379"}
        - {name: ETCD_LISTEN_PEER_URLS, value: "https://0.0.0.0:2380"}
        - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
        - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(ETCD_NAME).{{ .Release.Namespace }}.svc:2379"}
        - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://$(ETCD_NAME)-peer.{{ .Release.Namespace }}.svc:2380"}
        # With a trusted CA, etcd requires a certificate of every client. ETCD_CLIENT_CERT_AUTH would also take its name
        # for a user, and log a warning for each request that comes through the JSON gateway.
        - {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
        {{- range list "ETCD" "ETCD_PEER" }}
        - {name: {{ . }}_TRUSTED_CA_FILE, value: /etcd-tls/ca.crt}
        - {name: {{ . }}_CERT_FILE, value: /etcd-tls/tls.crt}
        - {name: {{ . }}_KEY_FILE, value: /etcd-tls/tls.key}
        {{- end }}
        # The CA signs nothing else. A peer calls from its pod's address, which no name in the certificate has.
        {{- if semverCompare ">=3.6" .Values.etcd.version }}
        - {name: ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION, value: "true"}
        {{- else }}
        - {name: ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION, value: "true"}
        {{- end }}
        - {name: ETCDCTL_ENDPOINTS, value: {{ include "quotaapi.etcdServers" . | quote }}}
        - {name: ETCDCTL_CACERT, value: /etcd-tls/ca.crt}
        - {name: ETCDCTL_CERT, value: /etcd-tls/tls.crt}
        - {name: ETCDCTL_KEY, value: /etcd-tls/tls.key}
        ports:
        - name: client
          containerPort: 2379
        - name: peer
          containerPort: 2380
        - name: metrics
          containerPort: 2381
        # Half an hour, since a restore copies its snapshot meanwhile.
        startupProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 2
          failureThreshold: 900
        livenessProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 12
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 3
          timeoutSeconds: 5
        resources:
          {{- /* etcd maps its whole database into memory, which the kernel can reclaim. A tenant can make the Raft entries take 1.5 GiB. */}}
          {{- $limits := dict "memory" (printf "%dGi" (add1 .Values.etcd.quotaGiB)) }}
          {{- merge (deepCopy .Values.etcd.resources) (dict "limits" $limits) | toYaml | nindent 10 }}
        {{- include "quotaapi.container" (list $ $.Values.etcd) | nindent 8 }}
        volumeMounts:
        # A cluster of three must never start on the volume that a cluster of one has left.
        {{- $volume := eq $members 1 | ternary "single" "data" }}
        - name: {{ $volume }}
          mountPath: /etcd
        - name: scripts
          mountPath: /scripts
          readOnly: true
        {{- include "quotaapi.etcdMount" . | nindent 8 }}
      volumes:
      - name: scripts
        configMap:
          name: quotaapi-etcd
      {{- include "quotaapi.etcdVolume" . | nindent 6 }}
      {{- include "quotaapi.pod" (list $ $.Values.etcd) | nindent 6 }}
  volumeClaimTemplates:
  - metadata:
      name: {{ $volume }}
    spec:
      accessModes: ["ReadWriteOnce"]
      {{- with .Values.etcd.storageClass }}
      storageClassName: {{ . }}
      {{- end }}
      resources:
        requests:
          storage: {{ int .Values.etcd.volumeGiB }}Gi
---
{{ include "quotaapi.disruptionBudget" (dict "name" "quotaapi-etcd" "root" $) }}
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-etcd
  policyTypes: ["Ingress", "Egress"]
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app.kubernetes.io/name
          operator: In
          values: [quotaapi, quotaapi-verify, quotaapi-backup, quotaapi-import, quotaapi-etcd]
    ports:
    - port: 2379
      protocol: TCP
    - port: 2380
      protocol: TCP
  {{- if .Values.hostNetwork }}
  # No selector matches servers in the nodes' network. etcd still requires their client certificate.
  - ports:
    - port: 2379
      protocol: TCP
  {{- end }}
  {{- if .Values.monitoring.enabled }}
  # This port serves only metrics and health checks.
  {{- include "quotaapi.clientIngress" (list $ 2381) | nindent 2 }}
  {{- end }}
  egress:
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: quotaapi-etcd
  {{- include "quotaapi.dnsEgress" . | nindent 2 }}
{{- end }}
{{- end }}
