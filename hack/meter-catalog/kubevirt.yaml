# Meters KubeVirt virtual machines. See docs/reference/built-in-meters.md.
#
# A VirtualMachine counts even while it is stopped, because it can be started by a status update, which the meter
# cannot refuse.
#
# VirtualMachineInstancetypes are not read, because tenants can enlarge their own, and the meter cannot refuse that
# either. Instead, that size is counted when the VirtualMachineInstance is created.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: virtualmachines.kubevirt.io
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  references:
  - name: instancetype
    resources:
    - {apiVersion: instancetype.kubevirt.io/v1beta1, resource: virtualmachineclusterinstancetypes}
    # KubeVirt treats the kind as case-insensitive, and also accepts its plural.
    objectName: >-
      object.spec.?instancetype.?kind.orValue('').lowerAscii().startsWith('virtualmachineinstancetype')
      ? null : object.spec.?instancetype.optMap(matcher, matcher.name)
  variables:
  - name: domain
    expression: object.spec.template.spec.?domain.orValue({})
  - name: cpus
    expression: >-
      ['sockets', 'cores', 'threads'].map(key, [variables.domain.?cpu[?key].orValue(1), 1].max())
  - name: resources
    expression: variables.domain.?resources.orValue({})
  charges:
  - metrics: >-
      {
        'machines': 1,
        'cpu': [
          ?references.instancetype.?spec.?cpu.?guest,
          quantity(variables.cpus[0]) * variables.cpus[1] * variables.cpus[2],
          ?variables.resources.?requests.?cpu,
          ?variables.resources.?limits.?cpu
        ].max(),
        'memory': [
          ?references.instancetype.?spec.?memory.?guest,
          quantity(variables.domain.?memory.?guest.or(variables.resources.?limits.?memory).orValue(0)),
          ?variables.resources.?requests.?memory,
          ?variables.domain.?memory.?hugepages.?pageSize
        ].max(),
        'gpu': size(variables.domain.?devices.?gpus.orValue([]))
          + size(references.instancetype.?spec.?gpus.orValue([])),
        'kubevirt.io/host-devices': size(variables.domain.?devices.?hostDevices.orValue([]))
          + size(references.instancetype.?spec.?hostDevices.orValue([]))
      }
  - forEach: object.spec.?dataVolumeTemplates
    metrics: >-
      {'kubevirt.io/storage': item.spec.?pvc.or(item.spec.?storage).?resources.?requests.?storage}
---
# An instance counts only the amounts that exceed those of the VirtualMachine with the same name. Having an owner does
# not make it free: tenants can forge owners, and a running instance keeps its size if its machine or instancetype shrinks.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: virtualmachineinstances.kubevirt.io
spec:
  version: v1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  references:
  - name: machine
    resources:
    - {apiVersion: kubevirt.io/v1, resource: virtualmachines}
    objectName: object.metadata.name
    optional: true
  - name: instancetype
    resources:
    - {apiVersion: instancetype.kubevirt.io/v1beta1, resource: virtualmachineclusterinstancetypes}
    objectName: >-
      references.machine.?spec.?instancetype.?kind.orValue('').lowerAscii().startsWith('virtualmachineinstancetype')
      ? null : references.machine.?spec.?instancetype.optMap(matcher, matcher.name)
    optional: true
  variables:
  # The size of the instance, and that of its machine. They are computed as in the Meter above.
  - name: sizes
    expression: >-
      [
        {'domain': object.spec.domain, 'type': {}},
        {
          'domain': references.machine.?spec.template.spec.?domain.orValue({}),
          'type': references.instancetype.?spec.orValue({})
        }
      ].map(each, {
        'machines': quantity(1),
        'cpu': [
          ?each.type.?cpu.?guest,
          quantity([each.domain.?cpu.?sockets.orValue(1), 1].max())
            * [each.domain.?cpu.?cores.orValue(1), 1].max() * [each.domain.?cpu.?threads.orValue(1), 1].max(),
          ?each.domain.?resources.?requests.?cpu,
          ?each.domain.?resources.?limits.?cpu
        ].max(),
        'memory': [
          ?each.type.?memory.?guest,
          quantity(each.domain.?memory.?guest.or(each.domain.?resources.?limits.?memory).orValue(0)),
          ?each.domain.?resources.?requests.?memory,
          ?each.domain.?memory.?hugepages.?pageSize
        ].max(),
        'gpu': quantity(size(each.domain.?devices.?gpus.orValue([])) + size(each.type.?gpus.orValue([]))),
        'kubevirt.io/host-devices':
          quantity(size(each.domain.?devices.?hostDevices.orValue([])) + size(each.type.?hostDevices.orValue([])))
      })
  charges:
  - metrics: >-
      variables.sizes[0].transformMap(metric, amount,
        references.machine == null ? amount : [amount - variables.sizes[1][metric], 0].max())
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:kubevirt
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [kubevirt.io]
  resources: [virtualmachines, virtualmachineinstances]
  verbs: [get, list, watch]
- apiGroups: [instancetype.kubevirt.io]
  resources: [virtualmachineclusterinstancetypes]
  verbs: [get, list, watch]
