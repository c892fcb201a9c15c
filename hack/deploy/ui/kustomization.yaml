# The web page behind oauth2-proxy. docs/ui.md says what to fill in.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: quotaapi
resources:
- deployment.yaml
- network.yaml
images:
- name: quotaapi
  newTag: 0.1.0
- name: oauth2-proxy # set newName to where you pull it from
  newTag: v7.15.1
