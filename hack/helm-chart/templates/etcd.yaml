{{- if .Values.etcd.trial }}
# For trying: one member, no TLS, reachable by quotaapi alone where NetworkPolicies are enforced.
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: quotaapi-etcd
  ports:
  - name: client
    port: 2379
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
spec:
  serviceName: quotaapi-etcd
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-etcd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quotaapi-etcd
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10002
        runAsGroup: 10002
        fsGroup: 10002
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: etcd
        image: quay.io/coreos/etcd:v3.6.4
        command:
        - etcd
        - --name=quotaapi-etcd
        - --data-dir=/etcd/data
        - --listen-client-urls=http://0.0.0.0:2379
        - --advertise-client-urls=http://quotaapi-etcd:2379
        - --listen-peer-urls=http://127.0.0.1:2380
        - --quota-backend-bytes=4294967296
        ports:
        - name: client
          containerPort: 2379
        startupProbe:
          httpGet:
            path: /health
            port: client
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet:
            path: /health?serializable=true
            port: client
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 250m
            memory: 256Mi
          limits:
            memory: 2Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: ["ALL"]
        volumeMounts:
        - name: etcd
          mountPath: /etcd
      {{- include "quotaapi.pod" . | nindent 6 }}
  volumeClaimTemplates:
  - metadata:
      name: etcd
    spec:
      accessModes: ["ReadWriteOnce"]
      resources:
        requests:
          storage: 8Gi
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quotaapi-etcd
  namespace: {{ .Release.Namespace }}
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
          values: [quotaapi, quotaapi-audit, quotaapi-backup]
    ports:
    - port: 2379
      protocol: TCP
{{- end }}
{{- end }}
