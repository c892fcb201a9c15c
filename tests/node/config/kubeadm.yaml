# kubeadm only creates the certificates and kubeconfigs.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: "NODE_IP"
nodeRegistration:
  name: node
  criSocket: unix:///run/containerd/containerd.sock
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# Without a version, kubeadm would ask the internet for one.
kubernetesVersion: v1.34.3
certificatesDir: /var/lib/pki
encryptionAlgorithm: ECDSA-P256
networking:
  serviceSubnet: "SERVICE_RANGE"
