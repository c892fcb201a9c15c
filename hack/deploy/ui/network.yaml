apiVersion: v1
kind: Service
metadata:
  name: quotaapi-ui
spec:
  selector:
    app.kubernetes.io/name: quotaapi-ui
  ports:
  - name: http
    port: 80
    targetPort: http
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: quotaapi-ui
spec:
  tls:
  - hosts: [quota.example.com]
    secretName: quotaapi-ui-tls
  rules:
  - host: quota.example.com
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: quotaapi-ui
            port:
              name: http
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quotaapi-ui
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quotaapi-ui
  policyTypes: ["Ingress"]
  ingress:
  - ports:
    - port: 4180
      protocol: TCP
