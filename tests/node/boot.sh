#!/usr/bin/env bash
# Process 1 of the node. node.sh starts it in new namespaces, and it ends with its standard input: boot.sh FOLDER
set -euo pipefail
# Outside those namespaces it would change the host.
[[ $$ -eq 1 && $(ip -oneline link | wc -l) -eq 1 ]] || { echo "$0: run node.sh instead" >&2; exit 1; }
folder=$1
address=$NODE_IP
# shellcheck source=tests/node/common.sh
source "$(dirname "$0")/common.sh"

mount_file_systems() {
    mount -t tmpfs tmpfs /run
    mount --bind "$folder/lib" /var/lib
    mount --bind "$folder/log" /var/log
    mount_kernel_file_systems
}

create_network() {
    hostname node
    ip link set lo up
    # A bridge without ports. The route leads nowhere, but a Service's address needs one before it is translated.
    ip link add nowhere up type bridge
    if [[ $address == *:* ]]; then
        # Without this, a new address can't be used for its first second or two.
        echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
        ip address add "$address/64" dev nowhere nodad
        ip -6 route add default dev nowhere
        echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
        echo 1 >/proc/sys/net/bridge/bridge-nf-call-ip6tables
    else
        ip address add "$address/24" dev nowhere
        ip route add default dev nowhere
        echo 1 >/proc/sys/net/ipv4/ip_forward
        echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
    fi
}

start_control_plane() {
    kubeadm init phase certs all --config /var/lib/config/kubeadm.yaml >>/var/log/boot
    kubeadm init phase kubeconfig all --config /var/lib/config/kubeadm.yaml --kubeconfig-dir /var/lib >>/var/log/boot
    cd /var/lib/pki
    start etcd --data-dir=/var/lib/etcd --logger=zap --log-level=error
    start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$address" \
        --service-cluster-ip-range="$SERVICE_RANGE" --authorization-mode=Node,RBAC --client-ca-file=ca.crt \
        --tls-cert-file=apiserver.crt --tls-private-key-file=apiserver.key --kubelet-preferred-address-types=InternalIP \
        --kubelet-client-certificate=apiserver-kubelet-client.crt --kubelet-client-key=apiserver-kubelet-client.key \
        --service-account-issuer=https://kubernetes.default.svc.cluster.local \
        --service-account-key-file=sa.pub --service-account-signing-key-file=sa.key \
        --proxy-client-cert-file=front-proxy-client.crt --proxy-client-key-file=front-proxy-client.key \
        --requestheader-client-ca-file=front-proxy-ca.crt --requestheader-allowed-names=front-proxy-client \
        --requestheader-username-headers=X-Remote-User --requestheader-group-headers=X-Remote-Group \
        --requestheader-extra-headers-prefix=X-Remote-Extra-
    retry kubectl get --raw /readyz
    # For `kubectl logs` and `kubectl exec`.
    retry kubectl create clusterrolebinding kubelet-api --clusterrole=system:kubelet-api-admin --user=kube-apiserver-kubelet-client
    start kube-controller-manager --kubeconfig=/var/lib/controller-manager.conf --leader-elect=false --secure-port=0 \
        --use-service-account-credentials --service-account-private-key-file=sa.key --root-ca-file=ca.crt \
        --flex-volume-plugin-dir=/var/lib/kubelet/volume-plugins
    # The scheduler can miss that a pod's volume has been bound (kubernetes/kubernetes#93552). By default it only tries
    # again after five minutes, when Helm has already given up.
    start kube-scheduler --kubeconfig=/var/lib/scheduler.conf --leader-elect=false --secure-port=0 \
        --pod-max-in-unschedulable-pods-duration=10s
    start coredns -conf /var/lib/config/Corefile
}

mount_file_systems
create_network
start_control_plane
start_node "$address" "$POD_RANGE"
retry kubectl wait --for=condition=Ready node/node --timeout=10s
echo ready
while read -r _; do :; done
