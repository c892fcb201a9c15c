apiVersion: apps/v1
kind: Deployment
metadata:
  name: quotaapi-ui
  labels:
    app.kubernetes.io/name: quotaapi-ui
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-ui
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quotaapi-ui
    spec:
      # The page has no rights of its own.
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: ui
        image: quotaapi
        args:
        - ui
        # Not only loopback, so that the kubelet reaches /healthz.
        - --listen=0.0.0.0:8080
        - --trusted-proxy=127.0.0.1
        - --origin=https://quota.example.com
        - --server=https://kubernetes.default.svc
        - --certificate-authority=/cluster/ca.crt
        readinessProbe:
          httpGet:
            path: /healthz
            port: 8080
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: ["ALL"]
        volumeMounts:
        - name: cluster
          mountPath: /cluster
          readOnly: true
      - name: oauth2-proxy
        image: oauth2-proxy
        args:
        - --http-address=0.0.0.0:4180
        - --upstream=http://127.0.0.1:8080
        - --redirect-url=https://quota.example.com/oauth2/callback
        # The issuer and the client whose ID tokens kube-apiserver accepts.
        - --provider=oidc
        - --oidc-issuer-url=https://login.example.com
        - --client-id=kubernetes
        - --scope=openid email groups offline_access
        - --code-challenge-method=S256
        - --skip-provider-button
        # Everyone may sign in; RBAC decides what they see.
        - --email-domain=*
        - --pass-authorization-header
        - --cookie-samesite=lax
        # Must be shorter than the lifetime of an ID token.
        - --cookie-refresh=4m
        envFrom:
        - secretRef:
            name: quotaapi-ui
        ports:
        - name: http
          containerPort: 4180
        readinessProbe:
          httpGet:
            path: /ping
            port: http
        resources:
          requests:
            cpu: 10m
            memory: 32Mi
          limits:
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: ["ALL"]
      volumes:
      - name: cluster
        configMap:
          name: kube-root-ca.crt
