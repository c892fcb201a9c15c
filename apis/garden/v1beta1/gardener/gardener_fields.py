"""The fields of Gardener's Shoots and CloudProfiles that quotaapi stores without validating them.

They are listed so that any other name can be reported as an unknown field. Their types only appear in OpenAPI v3.
The list covers every release of Gardener that served this API version (0.1 to 0.35), so it is final.
"""

from apis.meta.schema.structural import Anything, Boolean, Integer, ListOf, MapOf, SchemaNode, String, Struct

Fields = dict[str, SchemaNode]

_ANY = Anything()
_FLAG = Boolean()
_FLAGS = MapOf(values=_FLAG)
_INTEGER = Integer()
_STRINGS = ListOf(items=String())
_STRING_MAP = MapOf(values=String())


def _fields(*strings: str, **others: SchemaNode) -> Fields:
    """Returns a string field for each name in `strings`, followed by the `others`."""
    return {**dict.fromkeys(strings, String()), **others}


def _section(*strings: str, **others: SchemaNode) -> Struct:
    return Struct(passed=_fields(*strings, **others), preserve_unknown=True)


def _sections(*strings: str, **others: SchemaNode) -> ListOf:
    return ListOf(items=_section(*strings, **others))


# Shoot

_EVICTION = _section("imageFSAvailable", "imageFSInodesFree", "memoryAvailable", "nodeFSAvailable", "nodeFSInodesFree")

_KUBELET = _section(
    "cpuManagerPolicy",
    "evictionPressureTransitionPeriod",
    cpuCFSQuota=_FLAG,
    evictionHard=_EVICTION,
    evictionMaxPodGracePeriod=_INTEGER,
    evictionMinimumReclaim=_EVICTION,
    evictionSoft=_EVICTION,
    evictionSoftGracePeriod=_EVICTION,
    featureGates=_FLAGS,
    maxPods=_INTEGER,
    podPidsLimit=_INTEGER,
)

_REFERENCE = _section("apiVersion", "fieldPath", "kind", "name", "namespace", "resourceVersion", "uid")

_API_SERVER = _section(
    admissionPlugins=_sections("name", config=_ANY),
    apiAudiences=_STRINGS,
    auditConfig=_section(auditPolicy=_section(configMapRef=_REFERENCE)),
    enableBasicAuthentication=_FLAG,
    featureGates=_FLAGS,
    oidcConfig=_section(
        "caBundle",
        "clientID",
        "groupsClaim",
        "groupsPrefix",
        "issuerURL",
        "usernameClaim",
        "usernamePrefix",
        clientAuthentication=_section("secret", extraConfig=_STRING_MAP),
        requiredClaims=_STRING_MAP,
        signingAlgs=_STRINGS,
    ),
    runtimeConfig=_FLAGS,
    serviceAccountConfig=_section("issuer", signingKeySecretName=_section("name")),
)

KUBERNETES = _fields(
    cloudControllerManager=_section(featureGates=_FLAGS),
    clusterAutoscaler=_section(
        "scaleDownDelayAfterAdd",
        "scaleDownDelayAfterDelete",
        "scaleDownDelayAfterFailure",
        "scaleDownUnneededTime",
        "scanInterval",
        scaleDownUtilizationThreshold=_ANY,
    ),
    kubeAPIServer=_API_SERVER,
    kubeControllerManager=_section(
        featureGates=_FLAGS,
        horizontalPodAutoscaler=_section(
            "cpuInitializationPeriod",
            "downscaleDelay",
            "downscaleStabilization",
            "initialReadinessDelay",
            "syncPeriod",
            "upscaleDelay",
            tolerance=_ANY,
        ),
        nodeCIDRMaskSize=_INTEGER,
    ),
    kubeProxy=_section("mode", featureGates=_FLAGS),
    kubeScheduler=_section(featureGates=_FLAGS),
    kubelet=_KUBELET,
)

SHOOT_SPEC = _fields(
    "purpose",
    backup=_section("schedule", intervalInSecond=_INTEGER, maximum=_INTEGER),
    dns=_section(
        "domain",
        "hostedZoneID",
        "provider",
        "secretName",
        excludeDomains=_STRINGS,
        excludeZones=_STRINGS,
        includeDomains=_STRINGS,
        includeZones=_STRINGS,
    ),
    extensions=_sections("type", providerConfig=_ANY),
    maintenance=_section(
        autoUpdate=_section(kubernetesVersion=_FLAG, machineImageVersion=_FLAG), timeWindow=_section("begin", "end")
    ),
    monitoring=_section(alerting=_section(emailReceivers=_STRINGS)),
    networking=_section("nodes", "pods", "services", "type", providerConfig=_ANY),
)

HIBERNATION = _fields(enabled=_FLAG, schedules=_sections("end", "location", "start"))

ADDONS: Fields = {
    "cluster-autoscaler": _section(enabled=_FLAG),
    "heapster": _section(enabled=_FLAG),
    "kube-lego": _section("email", enabled=_FLAG),
    "kube2iam": _section(enabled=_FLAG, roles=_sections("description", "name", "policy")),
    "kubernetes-dashboard": _section("authenticationMode", enabled=_FLAG),
    "monocular": _section(enabled=_FLAG),
}

NGINX_INGRESS = _fields("externalTrafficPolicy", config=_STRING_MAP, loadBalancerSourceRanges=_STRINGS)


def _image(*strings: str) -> Struct:
    return _section("name", "version", *strings, providerConfig=_ANY)


def _networks(*strings: str, **others: SchemaNode) -> Struct:
    return _section("nodes", "pods", "services", *strings, **others)


WORKER = _fields(
    "caBundle",
    annotations=_STRING_MAP,
    kubelet=_KUBELET,
    labels=_STRING_MAP,
    machineImage=_image(),
    taints=_sections("effect", "key", "timeAdded", "value"),
)

_VPC = _section("cidr", "id")
_LOAD_BALANCER_CLASSES = _sections("floatingNetworkID", "floatingSubnetID", "name", "subnetID")

SHOOT_PROVIDERS: dict[str, Fields] = {
    "alicloud": _fields(machineImage=_image("id"), networks=_networks(vpc=_VPC, workers=_STRINGS)),
    "aws": _fields(
        machineImage=_image("ami"), networks=_networks(internal=_STRINGS, public=_STRINGS, vpc=_VPC, workers=_STRINGS)
    ),
    "azure": _fields(
        machineImage=_image("offer", "publisher", "sku"),
        networks=_networks("workers", serviceEndpoints=_STRINGS, vnet=_section("cidr", "name", "resourceGroup")),
        resourceGroup=_section("name"),
    ),
    "gcp": _fields(
        machineImage=_image("image"), networks=_networks("internal", vpc=_section("name"), workers=_STRINGS)
    ),
    "local": _fields("endpoint", machineImage=_section("name"), networks=_networks(workers=_STRINGS)),
    "openstack": _fields(
        "floatingPoolName",
        "loadBalancerProvider",
        loadBalancerClasses=_LOAD_BALANCER_CLASSES,
        machineImage=_image("image"),
        networks=_networks(router=_section("id"), workers=_STRINGS),
    ),
    "packet": _fields(machineImage=_image("id"), networks=_networks()),
    "vagrant": _fields("endpoint", networks=_networks()),
}

# CloudProfile

PROFILE_SPEC = _fields("caBundle")

_DOMAIN_COUNTS = _sections("region", count=_INTEGER)

PROFILE_PROVIDERS: dict[str, Fields] = {
    "azure": _fields(countFaultDomains=_DOMAIN_COUNTS, countUpdateDomains=_DOMAIN_COUNTS),
    "openstack": _fields("dhcpDomain", "keystoneURL", "requestTimeout", dnsServers=_STRINGS),
}

_VERSIONS = _sections("expirationDate", "version")


def _constraints(image: Fields, **others: SchemaNode) -> Fields:
    return _fields(
        dnsProviders=_sections("name"),
        kubernetes=_section(offeredVersions=_VERSIONS, versions=_STRINGS),
        machineImages=_sections("name", "version", versions=_VERSIONS, **image),
        zones=_sections("region", names=_STRINGS),
        **others,
    )


CONSTRAINTS: dict[str, Fields] = {
    "alicloud": _constraints(_fields("id")),
    "aws": _constraints(_fields(regions=_sections("ami", "name"))),
    "azure": _constraints(_fields("offer", "publisher", "sku")),
    "gcp": _constraints(_fields("image")),
    "local": _fields(dnsProviders=_sections("name"), machineImages=_sections("name")),
    "openstack": _constraints(
        _fields("image"),
        floatingPools=_sections("name", loadBalancerClasses=_LOAD_BALANCER_CLASSES),
        loadBalancerProviders=_sections("name"),
    ),
    "packet": _constraints(_fields("id")),
    "vagrant": _fields(dnsProviders=_sections("name")),
}

_STORAGE = Struct(
    passed=_fields("size", "type")
    | {"class": String(instead_of_null="name the volume class, or use `storage: {}` for none")},
    preserve_unknown=True,
    instead_of_null="give the storage its class, or use {} for none",
)

MACHINE_TYPE = _fields(storage=_STORAGE)

ZONED_TYPES: dict[str, Fields] = {"alicloud": _fields(zones=_STRINGS)}
"""The additional fields of both machine types and volume types, by provider."""
