# Meters Cluster API machines. See docs/reference/built-in-meters.md.
#
# Add your providers to `resources` and to the role, and your machine types to `sizes` and `listed`, in each Meter.
# Before Cluster API 1.11, set `version: v1beta1`; the expressions read both versions.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: machinedeployments.cluster.x-k8s.io
spec:
  version: v1beta2
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  references:
  - name: template
    resources:
    - kind: AWSMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: awsmachinetemplates
    - kind: AzureMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: azuremachinetemplates
    - kind: DockerMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: dockermachinetemplates
    - kind: GCPMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: gcpmachinetemplates
    - kind: OpenStackMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: openstackmachinetemplates
    - kind: VSphereMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: vspheremachinetemplates
    objectKind: object.spec.template.spec.infrastructureRef.kind
    objectName: object.spec.template.spec.infrastructureRef.name
  variables:
  - name: sizes
    expression: >-
      {
        't3.medium': {'cpu': 2, 'memory': '4Gi'},
        't3.large': {'cpu': 2, 'memory': '8Gi'},
        't3.xlarge': {'cpu': 4, 'memory': '16Gi'},
        'm5.large': {'cpu': 2, 'memory': '8Gi'},
        'm5.xlarge': {'cpu': 4, 'memory': '16Gi'},
        'm5.2xlarge': {'cpu': 8, 'memory': '32Gi'},
        'g4dn.xlarge': {'cpu': 4, 'memory': '16Gi', 'nvidia.com/gpu': 1},
        'Standard_D2s_v3': {'cpu': 2, 'memory': '8Gi'},
        'Standard_D4s_v3': {'cpu': 4, 'memory': '16Gi'},
        'n2-standard-2': {'cpu': 2, 'memory': '8Gi'},
        'n2-standard-4': {'cpu': 4, 'memory': '16Gi'}
      }
  - name: machine
    expression: references.template.spec.template.spec
  - name: type
    expression: >-
      variables.machine.?instanceType.or(variables.machine.?vmSize).or(variables.machine.?flavor).orValue('')
  # All known sources for the machine's size. The largest amount is used, because tenants may be able to edit the status.
  - name: known
    expression: >-
      [
        ?variables.sizes[?variables.type],
        ?references.template.?status.?capacity,
        ?variables.machine.?numCPUs.optMap(n, {'cpu': n, 'memory': quantity('1Mi') * variables.machine.memoryMiB})
      ].filter(k, has(k.cpu))
  charges:
  - times: object.spec.?replicas.orValue(1)
    metrics: >-
      size(variables.known) > 0 ? {
        'machines': 1,
        'cpu': variables.known.map(k, quantity(k.cpu)).max(),
        'memory': variables.known.map(k, quantity(k.?memory.orValue(0))).max(),
        'gpu': variables.known.map(k, k.map(name, name.endsWith('/gpu'), quantity(k[name])).sum()).max()
      }
      : references.template.kind.startsWith('Docker') ? {'machines': 1}
      : fail('the size of the machine type "' + variables.type + '" is unknown: wait until its template has a '
        + 'status.capacity, or ask for the type to be added to the Meter')
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: kubeadmcontrolplanes.controlplane.cluster.x-k8s.io
spec:
  version: v1beta2
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  references:
  - name: template
    resources:
    - kind: AWSMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: awsmachinetemplates
    - kind: AzureMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: azuremachinetemplates
    - kind: DockerMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: dockermachinetemplates
    - kind: GCPMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: gcpmachinetemplates
    - kind: OpenStackMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: openstackmachinetemplates
    - kind: VSphereMachineTemplate
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: vspheremachinetemplates
    objectKind: >-
      object.spec.machineTemplate.?spec.orValue(object.spec.machineTemplate).infrastructureRef.kind
    objectName: >-
      object.spec.machineTemplate.?spec.orValue(object.spec.machineTemplate).infrastructureRef.name
  variables:
  - name: sizes
    expression: >-
      {
        't3.medium': {'cpu': 2, 'memory': '4Gi'},
        't3.large': {'cpu': 2, 'memory': '8Gi'},
        't3.xlarge': {'cpu': 4, 'memory': '16Gi'},
        'm5.large': {'cpu': 2, 'memory': '8Gi'},
        'm5.xlarge': {'cpu': 4, 'memory': '16Gi'},
        'm5.2xlarge': {'cpu': 8, 'memory': '32Gi'},
        'g4dn.xlarge': {'cpu': 4, 'memory': '16Gi', 'nvidia.com/gpu': 1},
        'Standard_D2s_v3': {'cpu': 2, 'memory': '8Gi'},
        'Standard_D4s_v3': {'cpu': 4, 'memory': '16Gi'},
        'n2-standard-2': {'cpu': 2, 'memory': '8Gi'},
        'n2-standard-4': {'cpu': 4, 'memory': '16Gi'}
      }
  - name: machine
    expression: references.template.spec.template.spec
  - name: type
    expression: >-
      variables.machine.?instanceType.or(variables.machine.?vmSize).or(variables.machine.?flavor).orValue('')
  # All known sources for the machine's size. The largest amount is used, because tenants may be able to edit the status.
  - name: known
    expression: >-
      [
        ?variables.sizes[?variables.type],
        ?references.template.?status.?capacity,
        ?variables.machine.?numCPUs.optMap(n, {'cpu': n, 'memory': quantity('1Mi') * variables.machine.memoryMiB})
      ].filter(k, has(k.cpu))
  charges:
  - times: object.spec.?replicas.orValue(1)
    metrics: >-
      size(variables.known) > 0 ? {
        'machines': 1,
        'cpu': variables.known.map(k, quantity(k.cpu)).max(),
        'memory': variables.known.map(k, quantity(k.?memory.orValue(0))).max(),
        'gpu': variables.known.map(k, k.map(name, name.endsWith('/gpu'), quantity(k[name])).sum()).max()
      }
      : references.template.kind.startsWith('Docker') ? {'machines': 1}
      : fail('the size of the machine type "' + variables.type + '" is unknown: wait until its template has a '
        + 'status.capacity, or ask for the type to be added to the Meter')
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: machinepools.cluster.x-k8s.io
spec:
  version: v1beta2
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  references:
  - name: template
    resources:
    - kind: AWSMachinePool
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: awsmachinepools
    - kind: AWSManagedMachinePool
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: awsmanagedmachinepools
    - kind: AzureMachinePool
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: azuremachinepools
    - kind: AzureManagedMachinePool
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta1
      resource: azuremanagedmachinepools
    - kind: DockerMachinePool
      apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
      resource: dockermachinepools
    objectKind: object.spec.template.spec.infrastructureRef.kind
    objectName: object.spec.template.spec.infrastructureRef.name
  variables:
  - name: sizes
    expression: >-
      {
        't3.medium': {'cpu': 2, 'memory': '4Gi'},
        't3.large': {'cpu': 2, 'memory': '8Gi'},
        't3.xlarge': {'cpu': 4, 'memory': '16Gi'},
        'm5.large': {'cpu': 2, 'memory': '8Gi'},
        'm5.xlarge': {'cpu': 4, 'memory': '16Gi'},
        'm5.2xlarge': {'cpu': 8, 'memory': '32Gi'},
        'g4dn.xlarge': {'cpu': 4, 'memory': '16Gi', 'nvidia.com/gpu': 1},
        'Standard_D2s_v3': {'cpu': 2, 'memory': '8Gi'},
        'Standard_D4s_v3': {'cpu': 4, 'memory': '16Gi'},
        'n2-standard-2': {'cpu': 2, 'memory': '8Gi'},
        'n2-standard-4': {'cpu': 4, 'memory': '16Gi'}
      }
  - name: machine
    expression: >-
      references.template.?spec.awsLaunchTemplate.or(references.template.?spec.template)
        .or(references.template.?spec).orValue({})
  - name: type
    expression: >-
      references.template.?spec.instanceType.or(variables.machine.?instanceType)
        .or(variables.machine.?vmSize).or(variables.machine.?sku).orValue('')
  # All known sources for the machine's size. The largest amount is used, because tenants may be able to edit the status.
  - name: known
    expression: >-
      [
        ?variables.sizes[?variables.type],
        ?references.template.?status.?capacity,
        ?variables.machine.?numCPUs.optMap(n, {'cpu': n, 'memory': quantity('1Mi') * variables.machine.memoryMiB})
      ].filter(k, has(k.cpu))
      + references.template.?spec.mixedInstancesPolicy.overrides.orValue([]).map(o, variables.sizes[o.instanceType])
  charges:
  - times: object.spec.?replicas.orValue(1)
    metrics: >-
      size(variables.known) > 0 ? {
        'machines': 1,
        'cpu': variables.known.map(k, quantity(k.cpu)).max(),
        'memory': variables.known.map(k, quantity(k.?memory.orValue(0))).max(),
        'gpu': variables.known.map(k, k.map(name, name.endsWith('/gpu'), quantity(k[name])).sum()).max()
      }
      : references.template.kind.startsWith('Docker') ? {'machines': 1}
      : fail('the size of the machine type "' + variables.type + '" is unknown: wait until its template has a '
        + 'status.capacity, or ask for the type to be added to the Meter')
---
# Tenants can change the machine type in a provider's pool. With an unlisted type, the MachinePool could not be priced
# and would keep its old usage, so the next four Meters refuse unlisted types. They count only the number of objects.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: awsmachinepools.infrastructure.cluster.x-k8s.io
spec:
  version: v1beta2
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  variables:
  - name: listed
    expression: "['t3.medium', 't3.large', 't3.xlarge', 'm5.large', 'm5.xlarge', 'm5.2xlarge', 'g4dn.xlarge']"
  charges:
  - forEach: >-
      [object.spec.awsLaunchTemplate.?instanceType.orValue('')]
      + object.spec.?mixedInstancesPolicy.overrides.orValue([]).map(o, o.instanceType)
    metrics: "item in variables.listed ? {} : fail('the machine type must be one of ' + variables.listed.join(', '))"
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: awsmanagedmachinepools.infrastructure.cluster.x-k8s.io
spec:
  version: v1beta2
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  variables:
  - name: listed
    expression: "['t3.medium', 't3.large', 't3.xlarge', 'm5.large', 'm5.xlarge', 'm5.2xlarge', 'g4dn.xlarge']"
  charges:
  - forEach: "[object.spec.?instanceType.or(object.spec.?awsLaunchTemplate.instanceType).orValue('')]"
    metrics: "item in variables.listed ? {} : fail('the machine type must be one of ' + variables.listed.join(', '))"
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: azuremachinepools.infrastructure.cluster.x-k8s.io
spec:
  version: v1beta1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  variables:
  - name: listed
    expression: "['Standard_D2s_v3', 'Standard_D4s_v3']"
  charges:
  - forEach: "[object.spec.template.vmSize]"
    metrics: "item in variables.listed ? {} : fail('the machine type must be one of ' + variables.listed.join(', '))"
---
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: azuremanagedmachinepools.infrastructure.cluster.x-k8s.io
spec:
  version: v1beta1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  variables:
  - name: listed
    expression: "['Standard_D2s_v3', 'Standard_D4s_v3']"
  charges:
  - forEach: "[object.spec.sku]"
    metrics: "item in variables.listed ? {} : fail('the machine type must be one of ' + variables.listed.join(', '))"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:cluster-api
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [cluster.x-k8s.io]
  resources: [machinedeployments, machinepools]
  verbs: [get, list, watch]
- apiGroups: [controlplane.cluster.x-k8s.io]
  resources: [kubeadmcontrolplanes]
  verbs: [get, list, watch]
- apiGroups: [infrastructure.cluster.x-k8s.io]
  resources:
  - awsmachinetemplates
  - azuremachinetemplates
  - dockermachinetemplates
  - gcpmachinetemplates
  - openstackmachinetemplates
  - vspheremachinetemplates
  - awsmachinepools
  - awsmanagedmachinepools
  - azuremachinepools
  - azuremanagedmachinepools
  - dockermachinepools
  verbs: [get, list, watch]
