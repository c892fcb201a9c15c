{{- if .Values.meter.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-meter")) | nindent 2 }}
spec:
  replicas: {{ ternary 0 .Values.meter.replicas .Values.importMode }}
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-meter
  {{- include "quotaapi.strategy" $.Values.meter | nindent 2 }}
  template:
    metadata:
      {{- $settings := deepCopy .Values.meter }}
      {{- with .Values.hub.kubeconfig }}
      {{- /* A new token replaces the pods one by one. If the hub refuses it, the old pods keep running. */}}
      {{- $settings = merge $settings (dict "podAnnotations" (dict "checksum/hub" (sha256sum .))) }}
      {{- end }}
      {{- include "quotaapi.podMetadata" (list $ $settings "quotaapi-meter") | nindent 6 }}
    spec:
      serviceAccountName: quotaapi-meter
      priorityClassName: {{ quote .Values.priorityClassName }}
      # A restart takes seconds. The rest is for releasing all claims when the meter is uninstalled.
      terminationGracePeriodSeconds: 600
      topologySpreadConstraints:
      {{- with $.Values.meter.topologySpreadConstraints }}
      {{- toYaml . | nindent 6 }}
      {{- else }}
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        {{- include "quotaapi.replicaSpreading" $ | nindent 8 }}
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: quotaapi-meter
      {{- end }}
      containers:
      - name: meter
        {{- include "quotaapi.image" $ | nindent 8 }}
        args:
        - meter
        - --listen=[::]:{{ .Values.meter.securePort }}
        - --cluster={{ .Values.meter.cluster }}
        - --service=quotaapi-meter
        - --owner=quotaapi:meter-installation
        # kube-apiserver goes on calling this pod until it has heard that it is ending.
        - --shutdown-delay=5s
        {{- if .Values.hub.url }}
        - --quota-kubeconfig=/hub/kubeconfig
        {{- end }}
        {{- if .Values.meter.kueue }}
        - --kueue
        {{- end }}
        {{- with .Values.meter.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: https
          containerPort: {{ .Values.meter.securePort }}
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
        resources:
          {{- toYaml .Values.meter.resources | nindent 10 }}
        {{- include "quotaapi.container" (list $ $.Values.meter) | nindent 8 }}
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- if .Values.hub.url }}
        - name: hub
          mountPath: /hub
          readOnly: true
        {{- end }}
      volumes:
      {{- if .Values.hub.url }}
      - name: hub
        secret:
          secretName: {{ .Values.hub.kubeconfigSecret | default "quotaapi-hub" }}
          defaultMode: 0440
      {{- end }}
      # The private key passes through a file. A volume on disk would keep a cluster autoscaler from removing the node.
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
      {{- include "quotaapi.pod" (list $ $.Values.meter) | nindent 6 }}
---
apiVersion: v1
kind: Service
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $ (dict "app.kubernetes.io/name" "quotaapi-meter")) | nindent 2 }}
spec:
  selector:
    app.kubernetes.io/name: quotaapi-meter
  ports:
  - name: https
    port: 443
    targetPort: https
---
{{ include "quotaapi.disruptionBudget" (dict "name" "quotaapi-meter" "root" $) }}
---
# API requests under admission wait for the meter's own requests. If both shared a priority level, a burst could starve the meter.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: quotaapi-meter
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  priorityLevelConfiguration:
    name: system
  matchingPrecedence: 1000
  distinguisherMethod:
    type: ByUser
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: quotaapi-meter
        namespace: {{ .Release.Namespace }}
    resourceRules:
    - verbs: ["*"]
      apiGroups: ["garden.sapcloud.io"]
      resources: ["quotaclaims", "quotaclaims/status", "quotaclaims/batch", "meteredclusters/heartbeat"]
      namespaces: ["*"]
      clusterScope: true
    nonResourceRules:
    # Before each heartbeat, the meter checks that the cluster responds.
    - verbs: ["get"]
      nonResourceURLs: ["/version"]
{{- if and .Values.networkPolicy (not .Values.meter.hostNetwork) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quotaapi-meter
  namespace: {{ .Release.Namespace }}
  {{- include "quotaapi.labels" (list $) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-meter
  policyTypes: ["Ingress", "Egress"]
  ingress:
  {{- include "quotaapi.clientIngress" (list $ .Values.meter.securePort) | nindent 2 }}
  egress:
  {{- include "quotaapi.clusterEgress" . | nindent 2 }}
{{- end }}
{{- end }}
