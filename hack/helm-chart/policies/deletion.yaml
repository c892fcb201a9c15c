# The meter charges an object for as long as it exists. These policies keep tenants from removing a pod while its
# containers are running, or a claim while a pod is using its volume or device. See docs/reference/security.md.
#
# Anyone who may make the same request in all namespaces is exempt, which covers administrators, kubelets and Kubernetes'
# controllers. There is one policy for each resource, so that kube-apiserver can check the types in its expressions.
# If your Meters select namespaces by other labels, change the selector of each binding.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quotaapi-pod-deletion
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [pods]
      operations: [CREATE, DELETE]
  validations:
  # Nobody is exempt from this rule, because controllers create and delete pods on a tenant's behalf.
  - expression: >-
      request.operation != 'CREATE' || object.spec.?terminationGracePeriodSeconds.orValue(30) != 0
    reason: Forbidden
    message: Pods in a metered namespace need a spec.terminationGracePeriodSeconds of at least 1.
  - expression: >-
      request.operation != 'DELETE' ||
      request.options.?gracePeriodSeconds.orValue(1) != 0 ||
      oldObject.spec.?nodeName.orValue('') == '' ||
      oldObject.?status.?phase.orValue('') in ['Succeeded', 'Failed'] ||
      authorizer.group('').resource('pods').check('delete').allowed()
    reason: Forbidden
    message: >-
      A pod that may still be running can't be deleted by force in a metered namespace. Use kubectl delete --now instead.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quotaapi-pod-deletion
spec:
  policyName: quotaapi-pod-deletion
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels:
        quota.garden.sapcloud.io/metered: "true"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quotaapi-pod-eviction
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [pods/eviction]
      operations: [CREATE]
  validations:
  - expression: >-
      object.?deleteOptions.?gracePeriodSeconds.orValue(1) != 0 ||
      authorizer.group('').resource('pods').subresource('eviction').check('create').allowed()
    reason: Forbidden
    message: An eviction in a metered namespace needs a deleteOptions.gracePeriodSeconds of at least 1.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quotaapi-pod-eviction
spec:
  policyName: quotaapi-pod-eviction
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels:
        quota.garden.sapcloud.io/metered: "true"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quotaapi-volume-claim-protection
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [persistentvolumeclaims]
      operations: [UPDATE]
  validations:
  - expression: >-
      !('kubernetes.io/pvc-protection' in oldObject.metadata.?finalizers.orValue([])) ||
      'kubernetes.io/pvc-protection' in object.metadata.?finalizers.orValue([]) ||
      authorizer.group('').resource('persistentvolumeclaims').check('update').allowed()
    reason: Forbidden
    message: >-
      The finalizer kubernetes.io/pvc-protection can't be removed in a metered namespace.
      Delete the pods that use this claim, and Kubernetes will remove it.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quotaapi-volume-claim-protection
spec:
  policyName: quotaapi-volume-claim-protection
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels:
        quota.garden.sapcloud.io/metered: "true"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quotaapi-resource-claim-protection
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      resources: [resourceclaims]
      operations: [CREATE, UPDATE]
  validations:
  # The scheduler deletes a claim with this annotation when it schedules the owner, even if other pods are using it.
  # Only schedulers are exempt, because the controller for ResourceClaimTemplates copies tenants' annotations.
  - expression: >-
      !('resource.kubernetes.io/extended-resource-claim' in object.metadata.?annotations.orValue({})) ||
      (request.operation == 'UPDATE' &&
        'resource.kubernetes.io/extended-resource-claim' in oldObject.metadata.?annotations.orValue({}) &&
        object.metadata.?ownerReferences.orValue([]).all(owner,
          oldObject.metadata.?ownerReferences.orValue([]).exists(old, old.uid == owner.uid && old.name == owner.name))) ||
      authorizer.group('').resource('pods').subresource('binding').check('create').allowed()
    reason: Forbidden
    message: >-
      In a metered namespace, only a scheduler can set the annotation resource.kubernetes.io/extended-resource-claim,
      or give such a claim a new owner. Remove the annotation.
  - expression: >-
      request.operation == 'CREATE' ||
      !('resource.kubernetes.io/delete-protection' in oldObject.metadata.?finalizers.orValue([])) ||
      'resource.kubernetes.io/delete-protection' in object.metadata.?finalizers.orValue([]) ||
      authorizer.group('resource.k8s.io').resource('resourceclaims').check('update').allowed()
    reason: Forbidden
    message: >-
      The finalizer resource.kubernetes.io/delete-protection can't be removed in a metered namespace.
      Delete the pods that use this claim, and Kubernetes will remove it.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quotaapi-resource-claim-protection
spec:
  policyName: quotaapi-resource-claim-protection
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels:
        quota.garden.sapcloud.io/metered: "true"
