# Meters the Shoots of current Gardener releases, at their maximum size. See docs/reference/built-in-meters.md.
apiVersion: garden.sapcloud.io/v1beta1
kind: Meter
metadata:
  name: shoots.core.gardener.cloud
spec:
  version: v1beta1
  namespaceSelector:
    matchLabels:
      quota.garden.sapcloud.io/metered: "true"
  references:
  - name: own
    resources:
    - {apiVersion: core.gardener.cloud/v1beta1, resource: namespacedcloudprofiles}
    objectName: >-
      object.spec.?cloudProfile.?kind.orValue('') == 'NamespacedCloudProfile' ? object.spec.cloudProfile.name : null
  - name: profile
    resources:
    - {apiVersion: core.gardener.cloud/v1beta1, resource: cloudprofiles}
    objectName: >-
      references.own != null
      ? references.own.spec.parent.name
      : object.spec.?cloudProfile.?name.orValue(object.spec.cloudProfileName)
  variables:
  - name: workers
    expression: object.spec.provider.?workers.orValue([])
  # Project members can edit their own profile, so the parent profile comes first in these lists. It determines a
  # volume's class, and the project's own entries can only increase an amount.
  - name: profiles
    expression: >-
      [references.profile.spec, ?references.own.?spec, ?references.own.?status.?cloudProfileSpec]
  - name: typesInUse
    expression: variables.workers.map(w, w.machine.type).distinct()
  - name: machineTypes
    expression: >-
      variables.profiles.map(p, p.?machineTypes.orValue([]).filter(t, t.name in variables.typesInUse)).flatten()
  - name: volumeTypes
    expression: variables.profiles.map(p, p.?volumeTypes.orValue([])).flatten()
  - name: parentMachineTypes
    expression: references.profile.spec.?machineTypes.orValue([]).map(t, t.name)
  - name: parentVolumeTypes
    expression: references.profile.spec.?volumeTypes.orValue([]).map(t, t.name)
  # All entries for each machine type in use, by name.
  - name: entries
    expression: >-
      variables.typesInUse.transformMapEntry(i, name,
        {name: variables.machineTypes.filter(t, t.name == name)}
      ).transformMap(name, found,
        size(found) > 0 ? found : fail('the cloud profile has no machine type ' + name))
  - name: volumeClasses
    expression: >-
      variables.volumeTypes.map(t, t.name).distinct().transformMapEntry(i, name,
        {name: variables.volumeTypes.filter(t, t.name == name)[0].class})
  # Many profiles list no volume types, although their worker groups have volumes.
  - name: defaultClass
    expression: "size(variables.volumeTypes) == 0 ? optional.of('standard') : optional.none()"
  # Each worker group with the class of its root volume. `builtIn` is the storage of its machine type.
  - name: groups
    expression: >-
      variables.workers.map(w, {
        'worker': w,
        'builtIn': variables.entries[w.machine.type][0].?storage,
        'listed': variables.volumeClasses[?w.?volume.?type.orValue('')]
      }).map(g, {
        'worker': g.worker,
        'builtIn': g.builtIn,
        'class': g.worker.machine.type in variables.parentMachineTypes
          ? g.builtIn.class.or(g.listed) : g.listed.or(g.builtIn.class)
      })
  # The spec alone isn't enough, because the machines run until Gardener reports the hibernation.
  pausedIf: object.spec.?hibernation.?enabled.orValue(false) && object.?status.?hibernated.orValue(false)
  charges:
  - metrics: >-
      {'loadbalancer': object.spec.?addons.?nginxIngress.?enabled.orValue(false) ? 2 : 1}
  - forEach: variables.workers
    times: item.maximum
    metrics: >-
      {
        'machines': 1,
        'cpu': variables.entries[item.machine.type].map(t, quantity(t.cpu)).max(),
        'gpu': variables.entries[item.machine.type].map(t, quantity(t.?gpu.orValue(0))).max(),
        'memory': variables.entries[item.machine.type].map(t, quantity(t.memory)).max()
      }
  # If only the project's profile lists a type, the project chooses its size. To forbid such types, set a limit of 0.
  - forEach: >-
      variables.workers.filter(w, !(w.machine.type in variables.parentMachineTypes)
        || ([?w.?volume] + w.?dataVolumes.orValue([])).exists(v,
          has(v.type) && v.type in variables.volumeClasses && !(v.type in variables.parentVolumeTypes)))
    times: item.maximum
    metrics: "{'core.gardener.cloud/self-priced-machines': 1}"
  # Root volumes. There are none if neither the worker group nor its profile mentions storage.
  - forEach: >-
      variables.groups.filter(g, has(g.worker.volume) || g.builtIn.hasValue() || size(variables.volumeTypes) > 0)
    times: item.worker.maximum
    metrics: >-
      {
        'storage.' + item.class.or(variables.defaultClass).orValue(fail(
          'worker group ' + item.worker.name + ' needs a volume.type that the cloud profile lists, not "'
          + item.worker.?volume.?type.orValue('') + '"')):
        item.worker.?volume.?size.or(item.builtIn.size).orValue(fail(
          'worker group ' + item.worker.name + ' needs a volume.size'))
      }
  # Data volumes. A volume without a type has the class of the root volume.
  - forEach: >-
      variables.groups.map(g, g.worker.?dataVolumes.orValue([]).map(v, {'group': g, 'volume': v})).flatten()
    times: item.group.worker.maximum
    metrics: >-
      {
        'storage.' + (
          has(item.volume.type)
          ? variables.volumeClasses[?item.volume.type].or(item.group.builtIn.class)
          : item.group.class
        ).or(variables.defaultClass).orValue(fail(
          'data volume ' + item.volume.name + ' needs a type that the cloud profile lists')):
        item.volume.size
      }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quotaapi:meter:gardener
  labels:
    quota.garden.sapcloud.io/aggregate-to-meter: "true"
rules:
- apiGroups: [core.gardener.cloud]
  resources: [shoots, cloudprofiles, namespacedcloudprofiles]
  verbs: [get, list, watch]
