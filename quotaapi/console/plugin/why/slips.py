"""Finds misspelled kinds and fields in objects that no dry run can validate. Nothing here does I/O.

A slip such as `replica: 9` would otherwise count as one pod. Only the structs that decide a charge are checked. The
names are those of Kubernetes up to 1.37. A newer one is reported too, but only makes the verdict "It may not fit".
"""

from collections.abc import Iterator, Mapping
from typing import Final

from apis.meta.unstructured import group_of, text_at
from apis.meta.values import Object

type _Shape = "Mapping[str, _Shape] | list[_Shape] | type[object]"
"""A struct by its fields, a list by its one item, or a type. `object` allows any value."""

_KINDS: Final = {
    "v1": "Binding ConfigMap Endpoints Event LimitRange Namespace Node PersistentVolume PersistentVolumeClaim Pod "
    "PodTemplate ReplicationController ResourceQuota Secret Service ServiceAccount",
    "apps/v1": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
    "autoscaling/v1": "HorizontalPodAutoscaler",
    "autoscaling/v2": "HorizontalPodAutoscaler",
    "batch/v1": "CronJob Job",
    "policy/v1": "PodDisruptionBudget",
    "admissionregistration.k8s.io": "MutatingAdmissionPolicy MutatingAdmissionPolicyBinding "
    "MutatingWebhookConfiguration ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding "
    "ValidatingWebhookConfiguration",
    "apiextensions.k8s.io": "CustomResourceDefinition",
    "apiregistration.k8s.io": "APIService",
    "certificates.k8s.io": "CertificateSigningRequest ClusterTrustBundle PodCertificateRequest",
    "coordination.k8s.io": "Lease LeaseCandidate",
    "discovery.k8s.io": "EndpointSlice",
    "events.k8s.io": "Event",
    "flowcontrol.apiserver.k8s.io": "FlowSchema PriorityLevelConfiguration",
    "networking.k8s.io": "IPAddress Ingress IngressClass NetworkPolicy ServiceCIDR",
    "node.k8s.io": "RuntimeClass",
    "rbac.authorization.k8s.io": "ClusterRole ClusterRoleBinding Role RoleBinding",
    "resource.k8s.io": "DeviceClass DeviceTaintRule ResourceClaim ResourceClaimTemplate ResourcePoolStatusRequest "
    "ResourceSlice",
    "scheduling.k8s.io": "CompositePodGroup PodGroup PriorityClass Workload",
    "storage.k8s.io": "CSIDriver CSINode CSIStorageCapacity StorageClass VolumeAttachment VolumeAttributesClass",
}
"""Kubernetes' own kinds, by API version. A group under `k8s.io` stands for all of its versions."""

_TYPE_NAMES: Final[Mapping[type, str]] = {int: "a whole number without quotes", bool: "true or false", str: "a string"}


def _struct(unread: str, **read: _Shape) -> Mapping[str, _Shape]:
    return {**dict.fromkeys(unread.split(), object), **read}


_METADATA: Final = _struct(
    "annotations creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers generateName generation "
    "labels managedFields name ownerReferences resourceVersion selfLink uid",
    namespace=str,
)


def _object(spec: _Shape) -> Mapping[str, _Shape]:
    return _struct("apiVersion kind status", metadata=_METADATA, spec=spec)


_AMOUNTS: Final = _struct("cpu ephemeral-storage memory")
"""A container's requests or limits. They can also name huge pages and extended resources."""
_RESOURCES: Final = _struct("claims", limits=_AMOUNTS, requests=_AMOUNTS)
_CONTAINER: Final = _struct(
    "args command env envFrom image imagePullPolicy lifecycle livenessProbe name ports readinessProbe resizePolicy "
    "restartPolicy restartPolicyRules securityContext startupProbe stdin stdinOnce terminationMessagePath "
    "terminationMessagePolicy tty volumeDevices volumeMounts workingDir",
    resources=_RESOURCES,
)
_POD: Final = _object(
    _struct(
        "activeDeadlineSeconds affinity automountServiceAccountToken dnsConfig dnsPolicy enableServiceLinks "
        "ephemeralContainers evictionResponders hostAliases hostIPC hostNetwork hostPID hostUsers hostname "
        "hostnameOverride imagePullSecrets nodeName nodeSelector os overhead preemptionPolicy priority "
        "priorityClassName readinessGates resourceClaims restartPolicy runtimeClassName schedulerName schedulingGates "
        "schedulingGroup securityContext serviceAccount serviceAccountName setHostnameAsFQDN shareProcessNamespace "
        "subdomain terminationGracePeriodSeconds tolerations topologySpreadConstraints volumes workloadRef",
        containers=[_CONTAINER],
        initContainers=[_CONTAINER],
        resources=_RESOURCES,
    )
)
_VOLUME_CLAIM: Final = _object(
    _struct(
        "accessModes dataSource dataSourceRef selector storageClassName volumeAttributesClassName volumeMode "
        "volumeName",
        resources=_struct("limits", requests=_struct("storage")),
    )
)
_JOB: Final = _object(
    _struct(
        "activeDeadlineSeconds backoffLimit backoffLimitPerIndex completionMode managedBy manualSelector "
        "maxFailedIndexes podFailurePolicy podReplacementPolicy scheduling selector successPolicy "
        "ttlSecondsAfterFinished",
        completions=int,
        parallelism=int,
        suspend=bool,
        template=_POD,
    )
)


def _replicated(unread: str = "", **read: _Shape) -> _Shape:
    return _object(_struct(f"minReadySeconds selector {unread}", replicas=int, template=_POD, **read))


_SHAPES: Final[Mapping[str, _Shape]] = {
    "CronJob": _object(
        _struct(
            "concurrencyPolicy failedJobsHistoryLimit schedule startingDeadlineSeconds successfulJobsHistoryLimit "
            "timeZone",
            jobTemplate=_JOB,
            suspend=bool,
        )
    ),
    "DaemonSet": _object(_struct("minReadySeconds revisionHistoryLimit selector updateStrategy", template=_POD)),
    "Deployment": _replicated("paused progressDeadlineSeconds revisionHistoryLimit strategy"),
    "HorizontalPodAutoscaler": _object(
        _struct("behavior metrics scaleTargetRef targetCPUUtilizationPercentage", maxReplicas=int, minReplicas=int)
    ),
    "Job": _JOB,
    "LimitRange": _object(_struct("", limits=[_struct("default defaultRequest max maxLimitRequestRatio min type")])),
    "PersistentVolumeClaim": _VOLUME_CLAIM,
    "Pod": _POD,
    "ReplicaSet": _replicated(),
    "ReplicationController": _replicated(),
    "ResourceQuota": _object(_struct("hard scopeSelector scopes")),
    "Service": _object(
        _struct(
            "allocateLoadBalancerNodePorts clusterIP clusterIPs externalIPs externalName externalTrafficPolicy "
            "healthCheckNodePort internalTrafficPolicy ipFamilies ipFamilyPolicy loadBalancerClass loadBalancerIP "
            "loadBalancerSourceRanges publishNotReadyAddresses selector sessionAffinity sessionAffinityConfig "
            "trafficDistribution",
            ports=[object],
            type=str,
        )
    ),
    "StatefulSet": _replicated(
        "ordinals persistentVolumeClaimRetentionPolicy podManagementPolicy revisionHistoryLimit serviceName "
        "updateStrategy",
        volumeClaimTemplates=[_VOLUME_CLAIM],
    ),
}


def is_unknown_kind(obj: Object) -> bool:
    """Reports whether an object claims to be of one of Kubernetes' own kinds, but isn't."""
    group = group_of(obj)
    kinds = _KINDS.get(group) if "." in group else _KINDS.get(text_at(obj, "apiVersion"), "")
    return kinds is not None and obj["kind"] not in kinds.split()


def slips_in(obj: Object) -> Iterator[str]:
    """Yields a sentence for each unknown or mistyped field of a workload, or of another kind that affects charges."""
    if "." not in group_of(obj):
        yield from _slips(obj, _SHAPES.get(obj["kind"], object), "")


def _slips(value: object, shape: _Shape, path: str) -> Iterator[str]:
    if value is None or shape is object:  # Charts often render null for a value that isn't set.
        return
    if isinstance(shape, type):
        if type(value) is not shape:
            yield f"{path} must be {_TYPE_NAMES[shape]}."
    elif isinstance(shape, list):
        if not isinstance(value, list):
            yield f"{path} must be a list."
            return
        for index, item in enumerate(value):
            yield from _slips(item, shape[0], f"{path}[{index}]")
    elif not isinstance(value, dict):
        yield f"{path} must be a mapping."
    else:
        yield from _slips_in_fields(value, shape, path)


def _slips_in_fields(struct: Object, shape: Mapping[str, _Shape], path: str) -> Iterator[str]:
    for name, value in struct.items():
        field = f"{path}.{name}".removeprefix(".")
        if name in shape:
            yield from _slips(value, shape[name], field)
        elif not (shape is _AMOUNTS and ("/" in name or name.startswith("hugepages-"))):
            yield f"the field {field} is unknown. Check its spelling and indentation."
