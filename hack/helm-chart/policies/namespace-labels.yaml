# Keeps tenants from changing the namespace labels that decide what is limited, and who pays.
# docs/reference/security.md, "Namespace labels", says what this policy can't do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quotaapi-namespace-labels
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [namespaces, namespaces/status, namespaces/finalize]
      operations: [CREATE, UPDATE]
  variables:
  # Add every key that your quotas and Meters select by, and your billing labels.
  # Anyone can set these on a new namespace, because that is when tools such as Capsule add them.
  - name: selected
    expression: "['quota.garden.sapcloud.io/metered', 'team', 'department', 'cost-center']"
  # Tenants can't set these at all.
  - name: reserved
    expression: >-
      ['quota.garden.sapcloud.io/failure-policy', 'quota.garden.sapcloud.io/deletion-policy', 'quota.garden.sapcloud.io/charge-to']
  - name: changed
    expression: >-
      request.operation == 'CREATE'
      ? variables.reserved.filter(key, object.metadata.?labels[?key].hasValue())
      : (variables.reserved + variables.selected).filter(key, object.metadata.?labels[?key] != oldObject.metadata.?labels[?key])
  validations:
  # This checks `update`, because Capsule grants tenants `patch` for all namespaces.
  - expression: size(variables.changed) == 0 || authorizer.group('').resource('namespaces').check('update').allowed()
    reason: Forbidden
    messageExpression: "'Only someone who may update all namespaces can change these labels: ' + variables.changed.join(', ')"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quotaapi-namespace-labels
spec:
  policyName: quotaapi-namespace-labels
  validationActions: [Deny]
