# Refuses Shoots with a worker pool that has more machines than a ConfigMap allows.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: pool-size
spec:
  paramKind: {apiVersion: v1, kind: ConfigMap}
  matchConstraints:
    resourceRules:
    - apiGroups: [garden.sapcloud.io]
      apiVersions: [v1beta1]
      resources: [shoots]
      operations: [CREATE, UPDATE]
  matchConditions:
  # Finalizers can still be removed from a Shoot that was created before the policy.
  - name: spec-changes
    expression: oldObject == null || object.spec != oldObject.spec
  variables:
  - name: tooLarge
    expression: >-
      object.spec.cloud.?aws.workers.orValue([]).map(w, w.autoScalerMax > int(params.data.machines), w.name)
  validations:
  - expression: size(variables.tooLarge) == 0
    messageExpression: >-
      'more than %s machines in: %s'.format([params.data.machines, variables.tooLarge.join(', ')])
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: pool-size
spec:
  policyName: pool-size
  validationActions: [Deny, Audit]
  paramRef: {namespace: default, name: pool-size, parameterNotFoundAction: Deny}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: pool-size
  namespace: default
data:
  machines: "3"
