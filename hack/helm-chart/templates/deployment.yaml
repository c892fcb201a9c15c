apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: quotaapi
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quotaapi
    spec:
      serviceAccountName: quotaapi
      priorityClassName: {{ quote .Values.priorityClassName }}
      # Longer than preStop, twice --shutdown-grace and admission's ten seconds together: nothing that
      # was begun is cut off.
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi
      containers:
      - name: quotaapi
        image: {{ include "quotaapi.image" . }}
        args:
        - serve
        - --bind-address=0.0.0.0
        - --secure-port=8443
        - --data-dir=/data
        - --tls-cert-file=/serving/tls.crt
        - --tls-private-key-file=/serving/tls.key
        - --billing-labels={{ join "," .Values.billingLabels }}
        {{- include "quotaapi.etcdArgs" . | nindent 8 }}
        {{- with .Values.currency }}
        - --currency={{ . }}
        {{- end }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: https
          containerPort: 8443
        startupProbe:
          httpGet:
            path: /livez
            port: https
            scheme: HTTPS
          periodSeconds: 2
          failureThreshold: 30
        livenessProbe:
          httpGet:
            path: /livez
            port: https
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 5
        readinessProbe:
          httpGet:
            path: /readyz
            port: https
            scheme: HTTPS
          periodSeconds: 3
          timeoutSeconds: 3
          failureThreshold: 2
        lifecycle:
          preStop:
            exec:
              # kube-apiserver goes on sending here until it has heard that this pod is ending.
              command: ["sleep", "5"]
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        {{- include "quotaapi.container" . | nindent 8 }}
        volumeMounts:
        - name: serving
          mountPath: /serving
          readOnly: true
        - name: data
          mountPath: /data
        {{- include "quotaapi.etcdMount" . | nindent 8 }}
        {{- with .Values.volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      - name: serving
        secret:
          secretName: quotaapi-serving
          defaultMode: 0440
      - name: data
        emptyDir: {}
      {{- include "quotaapi.etcdVolume" . | nindent 6 }}
      {{- with .Values.volumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "quotaapi.pod" . | nindent 6 }}
---
{{ include "quotaapi.disruptionBudget" (dict "name" "quotaapi" "namespace" .Release.Namespace) }}
---
# When kube-apiserver is overloaded, access reviews of quotaapi go before requests of other service accounts.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: quotaapi
spec:
  priorityLevelConfiguration:
    name: workload-high
  matchingPrecedence: 1000
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: quotaapi
        namespace: {{ .Release.Namespace }}
    resourceRules:
    - verbs: ["*"]
      apiGroups: ["*"]
      resources: ["*"]
      clusterScope: true
      namespaces: ["*"]
