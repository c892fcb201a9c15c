apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  x509:
    clientCAFile: /var/lib/pki/ca.crt
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: ["NODE_IP"]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins
makeIPTablesUtilChains: false
# A negative score needs CAP_SYS_RESOURCE.
oomScoreAdj: 0
# The host's swap, memory and disk are none of this node's business.
failSwapOn: false
evictionHard:
  memory.available: 0%
  nodefs.available: 0%
imageGCHighThresholdPercent: 100
