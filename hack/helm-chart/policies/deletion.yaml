# The meter charges an object for as long as it exists. These policies keep tenants from removing a pod while its
# containers are running, or a claim while a pod is using its volume or device. See docs/reference/security.md.
#
# Anyone who may make the same request in all namespaces is exempt, which covers administrators, kubelets and Kubernetes'
# controllers. There is one policy for each resource, so that kube-apiserver can check the types in its expressions.
# If your Meters select namespaces by other labels, change `matchLabels` in each binding. kube-system is never metered.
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
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [pods/ephemeralcontainers]
      operations: [UPDATE]
  variables:
  - name: spec
    expression: "request.operation == 'DELETE' ? oldObject.spec : object.spec"
  - name: gracePeriod
    expression: variables.spec.?terminationGracePeriodSeconds.orValue(30)
  - name: container
    expression: variables.spec.containers[0]
  # What could keep a container running for more than a few seconds after its pod is gone, or an empty string.
  # The kubelet first finishes whatever it is doing for the pod: pulling an image from the tenant's own registry, running
  # a hook, or waiting for a grace period that has already begun. tests/node/test_forced_deletion.py measures this.
  # quotaapi/cli/doctor/graceless.py repeats the rules for new pods, so change both together.
  - name: obstacle
    expression: >-
      size(variables.spec.containers) + size(variables.spec.?ephemeralContainers.orValue([])) > 1 ||
      variables.spec.?initContainers.orValue([]).exists(container, container.?restartPolicy.orValue('') == 'Always')
      ? 'more than one container' :
      variables.spec.?volumes.orValue([]).exists(volume, has(dyn(volume).image))
      ? 'an image volume' :
      variables.container.?lifecycle.?postStart.hasValue()
      ? 'a postStart hook' :
      [?variables.container.?livenessProbe, ?variables.container.?startupProbe].exists(probe,
      probe.?terminationGracePeriodSeconds.orValue(variables.gracePeriod) > 5)
      ? 'a liveness or startup probe and a grace period above 5 seconds' :
      request.operation != 'DELETE'
      ? '' :
      oldObject.metadata.?deletionGracePeriodSeconds.orValue(0) > 0
      ? 'a deletion in progress' :
      variables.gracePeriod > 30
      ? 'a grace period above 30 seconds' :
      variables.gracePeriod > 5 && has(variables.spec.activeDeadlineSeconds)
      ? 'activeDeadlineSeconds and a grace period above 5 seconds' :
      variables.gracePeriod > 5 && oldObject.metadata.?generation.orValue(0) != 1
      ? 'a spec that may have changed and a grace period above 5 seconds' : ''
  # kube-apiserver evaluates a forced deletion again after it has stored the grace period of 0 and raised the generation.
  # The grace period alone proves nothing, because server-side apply can create a pod that has one.
  - name: isRestrictedDeletion
    expression: >-
      request.operation == 'DELETE' &&
      !(has(oldObject.metadata.deletionTimestamp) && oldObject.metadata.?deletionGracePeriodSeconds.orValue(1) == 0) &&
      oldObject.spec.?nodeName.orValue('') != '' &&
      !(oldObject.?status.?phase.orValue('') in ['Succeeded', 'Failed']) &&
      !authorizer.group('').resource('pods').check('delete').allowed()
  validations:
  # Only server-side apply can create such a pod. With a grace period of 0, it would look as if this policy had
  # already allowed its forced deletion. Nobody is exempt, because deployment tools apply tenants' files.
  - expression: request.operation != 'CREATE' || !has(object.metadata.deletionTimestamp)
    reason: Forbidden
    message: In a metered namespace, a new pod can't have a metadata.deletionTimestamp. Leave out that field.
  # Without a grace period, an ordinary deletion is a forced one.
  # Nobody is exempt from this rule, because controllers create and delete pods on a tenant's behalf.
  - expression: request.operation == 'DELETE' || variables.gracePeriod != 0 || variables.obstacle == ''
    reason: Forbidden
    messageExpression: >-
      'In a metered namespace, a pod with ' + variables.obstacle + ' needs a spec.terminationGracePeriodSeconds of at least 1.'
  - expression: >-
      request.?options.?gracePeriodSeconds.orValue(1) != 0 || variables.obstacle == '' || !variables.isRestrictedDeletion
    reason: Forbidden
    messageExpression: >-
      'In a metered namespace, a pod with ' + variables.obstacle +
      " can't be deleted by force, because it could keep running. Use kubectl delete --now instead."
  # A simultaneous ordinary deletion would remove the pod just after the kubelet has seen the long grace period.
  - expression: >-
      variables.gracePeriod != 0 || request.?options.?gracePeriodSeconds.orValue(0) <= 5 || !variables.isRestrictedDeletion
    reason: Forbidden
    message: >-
      In a metered namespace, a pod whose spec.terminationGracePeriodSeconds is 0 can't be deleted with a grace period
      above 5 seconds. Leave out the grace period.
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
      matchExpressions:
      - {key: quota.garden.sapcloud.io/deletion-policy, operator: NotIn, values: [exempt]}
      - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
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
  # This policy can't see the pod, so it only allows the grace periods that are safe for every pod.
  - expression: >-
      object.?deleteOptions.?gracePeriodSeconds.orValue(1) in [1, 2, 3, 4, 5] ||
      authorizer.group('').resource('pods').subresource('eviction').check('create').allowed()
    reason: Forbidden
    message: >-
      In a metered namespace, an eviction's deleteOptions.gracePeriodSeconds must be between 1 and 5.
      Leave it out to use the pod's own grace period.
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
      matchExpressions:
      - {key: quota.garden.sapcloud.io/deletion-policy, operator: NotIn, values: [exempt]}
      - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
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
      matchExpressions:
      - {key: quota.garden.sapcloud.io/deletion-policy, operator: NotIn, values: [exempt]}
      - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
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
      matchExpressions:
      - {key: quota.garden.sapcloud.io/deletion-policy, operator: NotIn, values: [exempt]}
      - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
