{{- if not .Values.hub.url }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi")) | nindent 2 }}
spec:
  replicas: {{ ternary 0 .Values.replicas .Values.importMode }}
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi
  {{- include "quotaapi.strategy" $.Values | nindent 2 }}
  template:
    metadata:
      {{- include "quotaapi.podMetadata" (list $ $.Values "quotaapi") | nindent 6 }}
    spec:
      serviceAccountName: quotaapi
      priorityClassName: {{ quote .Values.priorityClassName }}
      # Longer than preStop, twice --shutdown-grace and admission's ten seconds together: nothing that
      # was begun is cut off.
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      {{- with $.Values.topologySpreadConstraints }}
      {{- toYaml . | nindent 6 }}
      {{- else }}
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        {{- include "quotaapi.replicaSpreading" $ | nindent 8 }}
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi
      {{- end }}
      containers:
      - name: quotaapi
        {{- include "quotaapi.image" $ | nindent 8 }}
        args:
        - serve
        - "--bind-address=::"
        - --secure-port={{ .Values.securePort }}
        - --tls-cert-file=/serving/tls.crt
        - --tls-private-key-file=/serving/tls.key
        - --store-id-namespace={{ .Release.Namespace }}
        - --billing-labels={{ join "," .Values.billingLabels }}
        {{- include "quotaapi.etcdArgs" . | nindent 8 }}
        {{- if not .Values.etcd.servers }}
        - --etcd-maintenance
        {{- end }}
        {{- with .Values.currency }}
        - --currency={{ . }}
        {{- end }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "quotaapi.etcdEnv" . | nindent 8 }}
        ports:
        - name: https
          containerPort: {{ .Values.securePort }}
        # Five minutes, because a pod gets little CPU while everything on its node starts at once.
        startupProbe:
          httpGet:
            path: /livez
            port: https
            scheme: HTTPS
          periodSeconds: 2
          failureThreshold: 150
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
        {{- include "quotaapi.container" (list $ $.Values) | nindent 8 }}
        volumeMounts:
        - name: serving
          mountPath: /serving
          readOnly: true
        {{- include "quotaapi.etcdMount" . | nindent 8 }}
        {{- with .Values.volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      - name: serving
        secret:
          secretName: quotaapi-serving
          defaultMode: 0440
      {{- include "quotaapi.etcdVolume" . | nindent 6 }}
      {{- with .Values.volumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "quotaapi.pod" (list $ $.Values) | nindent 6 }}
---
{{ include "quotaapi.disruptionBudget" (dict "name" "quotaapi" "root" $) }}
---
# When kube-apiserver is overloaded, access reviews of quotaapi go before requests of other service accounts.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: quotaapi
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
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
{{- end }}
